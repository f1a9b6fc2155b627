// Creates a connector or edits its configuration, in two steps: the worker validates the settings, and the user then
// confirms the changes. Only changed settings are sent, so a hidden secret keeps its value.

import { post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { plural, UNKNOWN } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { openForm } from '../../ui/dialog.js';
import { checkbox, fieldRow, searchBox, selectField, textArea, textField } from '../../ui/fields.js';
import { segmented } from '../../ui/layout.js';
import { notice, whenLoaded } from '../../ui/status.js';
import { Draft } from './draft.js';

/** The settings that identify a connector. They cannot be changed later. */
const IDENTITY = ['connector.class', 'name'];

export const shortClassName = (name) => name?.split('.').at(-1) ?? UNKNOWN;

/** Opens the editor. `connector` is the response of `GET /api/connector`, or absent for a new connector. */
export function openConnectorEditor(cluster, connector) {
  openSettingsDialog(new Draft(cluster, connector));
}

function openSettingsDialog(draft) {
  openForm({
    title: draft.isNew ? 'Create connector' : `Edit ${draft.name}`,
    action: 'Validate',
    kind: 'wide at-top',
    fields: () => (draft.json === null ? formView(draft) : jsonView(draft)),
    submit: async () => {
      if (draft.syntaxError) throw new Error(draft.syntaxError);
      const request = draft.request();
      const { errors, changes } = await post('connectors/validate', request);
      draft.setErrors(errors);
      if (errors.length > 0) {
        setTimeout(() => document.querySelector('dialog [aria-invalid="true"]')?.focus());
        throw new Error(`The configuration has ${plural(errors.length, 'error')}.`);
      }
      openConfirmationDialog(draft, request, changes);
    },
  });
}

function viewSwitch(draft) {
  return segmented('View', { form: 'Form', json: 'JSON' }, draft.json === null ? 'form' : 'json', (view) =>
    draft.showJSON(view === 'json'),
  );
}

function errorNotices(draft, names) {
  return names
    .filter((name) => draft.error(name))
    .map((name) => notice('bad', h('code', name), ' ', draft.error(name)));
}

function jsonView(draft) {
  return [
    h('div.editor-toolbar', viewSwitch(draft)),
    textArea('Configuration', 'json', {
      rows: 16,
      value: draft.json,
      error: draft.syntaxError,
      oninput: (event) => draft.setJSON(event.target.value),
      hint: 'The settings as an object, or a request for Connect’s REST API with “name” and “config”.',
    }),
    errorNotices(draft, [...draft.errors.keys()]),
  ];
}

function formView(draft) {
  const plugin = draft.values.get('connector.class');
  const resource = plugin && poll('connector-plugin', { cluster: draft.cluster, class: plugin }, null);
  return [
    h(
      'div.editor-toolbar',
      viewSwitch(draft),
      plugin && [
        searchBox('Find a setting', draft.filter, (filter) => {
          draft.filter = filter;
        }),
        checkbox('All settings', draft.showsAll, (showsAll) => {
          draft.showsAll = showsAll;
        }),
      ],
    ),
    draft.isNew ? identityFields(draft) : errorNotices(draft, IDENTITY),
    // If the worker cannot describe the plug-in's settings, show only the settings that already have a value.
    plugin &&
      (resource.error
        ? [notice('warning', resource.error.message), settingFields(draft, [])]
        : whenLoaded(resource, ({ settings }) => settingFields(draft, settings))),
  ];
}

/** Returns the attributes that bind a form control to a setting of the draft. */
function settingBinding(draft, name) {
  const change = (event) => draft.set(name, event.target.value);
  return { value: draft.values.get(name) ?? '', error: draft.error(name), oninput: change, onchange: change };
}

/** Returns the options of the connector class menu. A label includes the package if two classes share a name. */
function pluginOptions(plugins) {
  return [
    ...Map.groupBy(
      plugins.map((plugin) => plugin.class),
      shortClassName,
    ),
  ]
    .flatMap(([short, names]) =>
      names.map((name) => [name, names.length > 1 ? `${short} (${name.slice(0, -short.length - 1)})` : short]),
    )
    .sort(([, first], [, second]) => first.localeCompare(second));
}

function identityFields(draft) {
  const { data, error } = poll('connector-plugins', { cluster: draft.cluster }, null);
  const plugins = pluginOptions(data?.plugins ?? []);
  // Add the current class to the options if it is missing, because pasted JSON may use an alias of the class.
  const selected = draft.values.get('connector.class');
  const alias = selected && !plugins.some(([name]) => name === selected) ? [selected] : [];
  return [
    fieldRow(
      textField('Name', 'name', { required: true, ...settingBinding(draft, 'name') }),
      selectField('Connector class', 'connector.class', [['', 'Select…'], ...plugins, ...alias], {
        required: true,
        ...settingBinding(draft, 'connector.class'),
        error: null,
      }),
    ),
    // A worker reports the failure to reach an external system as an error of `connector.class`.
    errorNotices(draft, ['connector.class']),
    error && notice('warning', error.message),
  ];
}

/** Returns true if the form shows a setting by default. Credentials are shown because most connectors need them. */
function isShownByDefault({ name, isRequired, importance, type }) {
  return isRequired || importance === 'HIGH' || type === 'PASSWORD' || /\.(user|username|key\.id)$/.test(name);
}

function settingFields(draft, definitions) {
  const settings = new Map(definitions.map((setting) => [setting.name, setting]));
  for (const name of draft.used) if (!settings.has(name)) settings.set(name, { name });
  const needle = draft.filter.trim().toLowerCase();
  const isShown = (setting) => {
    const { name } = setting;
    if (draft.error(name)) return true;
    if (needle) return name.toLowerCase().includes(needle);
    return draft.showsAll || draft.used.has(name) || isShownByDefault(setting);
  };
  return [
    [...settings.values()]
      .filter((setting) => !IDENTITY.includes(setting.name) && isShown(setting))
      .map((setting) => settingField(draft, setting)),
    h('p.field-hint', 'An empty field uses the default. To add a setting that the plug-in does not list, use JSON.'),
  ];
}

function settingField(draft, { name, type, isRequired, documentation, default: fallback }) {
  const isSecret = type === 'PASSWORD' || draft.isHidden(name);
  const attributes = {
    ...settingBinding(draft, name),
    hint: [draft.isHidden(name) && 'The stored value is kept unless you replace it.', documentation]
      .filter(Boolean)
      .join(' '),
    placeholder: isRequired ? 'Required' : fallback || (type === 'LIST' ? 'Separated by commas' : null),
  };
  // A value with line breaks needs a <textarea>, because an <input> would remove the line breaks.
  if (draft.multiline.has(name)) return textArea(name, name, attributes);
  return textField(name, name, { ...attributes, ...(isSecret && { type: 'password', autocomplete: 'new-password' }) });
}

function openConfirmationDialog(draft, request, changes) {
  const value = (text) => (text === null ? h('span.muted', 'Not set') : h('code.value', text));
  openForm({
    title: draft.isNew ? `Create ${request.name}` : `Change ${request.name}`,
    action: draft.isNew ? 'Create connector' : 'Save and restart',
    kind: 'wide at-top',
    obstacle: changes.length === 0 && 'No setting has changed.',
    back: () => openSettingsDialog(draft),
    fields: () =>
      changes.length > 0 && [
        notice(
          'good',
          'The worker found no errors. ',
          draft.isNew ? 'The connector will start at once.' : 'The connector will restart with these changes.',
        ),
        h(
          'div.card.preview',
          { tabindex: 0 },
          h(
            'table',
            { 'aria-label': 'changed settings' },
            h('thead', h('tr', h('th', 'Setting'), !draft.isNew && h('th', 'Before'), h('th', 'Value'))),
            h(
              'tbody',
              changes.map(({ name, before, after }) =>
                h(
                  'tr',
                  h('td', h('code.value', name)),
                  !draft.isNew && h('td', value(before)),
                  h('td', before === after ? 'A new secret' : value(after)),
                ),
              ),
            ),
          ),
        ),
      ],
    submit: async () => {
      const { action, ...body } = request;
      await post(`connectors/${action}`, { ...body, confirm: body.name });
      return `Connector ${body.name} was ${draft.isNew ? 'created' : 'changed'}.`;
    },
  });
}
