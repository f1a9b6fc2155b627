// The configuration of a topic or broker. Values that differ from the default come first.

import { h } from '../core/dom.js';
import { bytes, duration, UNKNOWN, words } from '../core/format.js';
import { param, setParams } from '../core/router.js';
import { checkbox } from '../ui/fields.js';
import { badge } from '../ui/status.js';
import { table } from '../ui/table.js';

/** Returns a config value that is a large duration or size in a more readable unit, such as hours or GiB. */
function valueInReadableUnit({ name, value }) {
  const number = Number(value);
  if (!Number.isSafeInteger(number) || number < 1000) return null;
  if (name.endsWith('.ms')) return duration(number);
  return name.endsWith('.bytes') ? bytes(number) : null;
}

/** Returns a warning if a change of this setting can delete records. */
export const recordDeletionWarning = (name) =>
  /retention|cleanup\.policy/.test(name) && 'This change can make the brokers delete records.';

function nameCell({ name, documentation }) {
  return [h('code.value', name), documentation && h('span.value.documentation', documentation)];
}

function valueCell(config) {
  if (config.isSensitive) return h('span.muted', 'Hidden');
  const restated = valueInReadableUnit(config);
  return h('span.value', h('code', config.value || UNKNOWN), restated && h('span.muted.nowrap', ` (${restated})`));
}

function sourceCell({ source, isDefault }) {
  const label = words(source).replace(/ config$/, '');
  return isDefault ? h('span.muted', label) : badge('info', label);
}

/** Returns the table of configs. `actions(config)` returns the buttons of a row. */
export function configTable(configs, actions) {
  const hidesDefaults = param('changed') === 'true';
  return table({
    label: 'settings',
    rows: configs
      .filter((config) => !(hidesDefaults && config.isDefault))
      .sort((first, second) => first.isDefault - second.isDefault),
    key: (config) => config.name,
    search: (config) => config.name,
    controls: checkbox('Hide defaults', hidesDefaults, (changed) => setParams({ changed })),
    columns: [
      { label: 'Name', value: (config) => config.name, cell: nameCell },
      { label: 'Value', cell: valueCell },
      { label: 'Source', value: (config) => config.source, cell: sourceCell },
      ...(actions ? [{ cell: actions }] : []),
    ],
  });
}
