// The dialogs that change the dynamic configuration of one broker or of all brokers.

import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { selectField, textField } from '../../ui/fields.js';
import { iconButton, writes } from '../../ui/layout.js';
import { notice } from '../../ui/status.js';
import { recordDeletionWarning } from '../config-table.js';

/** The value of the parameter `id` that changes the default of all brokers. */
const ALL = 'all';

const scopeName = (id) => (id === ALL ? 'all brokers' : `broker ${id}`);

async function changeSetting(id, name, value, confirm) {
  await post('brokers/configure', { id, settings: { [name]: value }, confirm });
  return `${name} was changed for ${scopeName(id)}.`;
}

function openEditSetting(broker, config) {
  const { name, isSensitive, source } = config;
  const warning = recordDeletionWarning(name);
  openForm({
    title: `Configure broker ${broker}`,
    action: 'Save',
    fields: ({ id }) => [
      textField(
        h('code', name),
        'value',
        isSensitive ? { type: 'password', required: true } : { value: config.value ?? '' },
      ),
      selectField(
        'Applies to',
        'id',
        [
          [broker, `Broker ${broker}`],
          [ALL, 'All brokers'],
        ],
        { hint: 'The change needs no restart, and takes precedence over server.properties.' },
      ),
      id === ALL &&
        source === 'DYNAMIC_BROKER_CONFIG' &&
        notice('info', `Broker ${broker} keeps its own value until you remove that override.`),
      warning && notice('warning', warning),
    ],
    typeToConfirm: ({ id }) => id ?? broker,
    submit: ({ id, value, confirm }) => changeSetting(id, name, value, confirm),
  });
}

function confirmRemoveOverride(id, { name }) {
  confirmAction({
    title: 'Remove the override',
    text: [
      'The value of ',
      h('code', name),
      ` that was set for ${scopeName(id)} will be removed, and the value that it replaced will apply again. `,
      recordDeletionWarning(name),
    ],
    action: 'Remove',
    typeToConfirm: id,
    submit: ({ confirm }) => changeSetting(id, name, null, confirm),
  });
}

/** Returns the buttons of one row in a broker's table of configs. `broker` is the broker's ID as a string. */
export function configActions(broker, config) {
  if (config.isReadOnly || !mayOnCluster('ALTER_CONFIGS')) return null;
  const overridden = { DYNAMIC_BROKER_CONFIG: broker, DYNAMIC_DEFAULT_BROKER_CONFIG: ALL }[config.source];
  return [
    overridden &&
      iconButton(
        `Remove the override of ${config.name}`,
        'sync',
        () => confirmRemoveOverride(overridden, config),
        writes({ key: 'restore' }),
      ),
    iconButton(`Edit ${config.name}`, 'edit', () => openEditSetting(broker, config), writes()),
  ];
}
