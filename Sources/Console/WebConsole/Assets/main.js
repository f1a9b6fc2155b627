// The entry point of the console. WebConsole.md explains how the modules fit together.

import { mount } from './core/view.js';
import { shell } from './shell/shell.js';
import { installShortcuts } from './shell/shortcuts.js';

mount(document.getElementById('console'), shell);
installShortcuts();
