import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { byteRate, rate, UNKNOWN } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { fieldRow, numberField, selectField, textField } from '../../ui/fields.js';
import { button, card, iconButton, pageHeader, writes } from '../../ui/layout.js';
import { emptyState, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';

const ENTITY_LABELS = { user: 'User', 'client-id': 'Client ID', ip: 'IP address' };
const SCOPES = [...Object.entries(ENTITY_LABELS), ['user client-id', 'User and client ID']];

const LIMITS = [
  { name: 'producer_byte_rate', label: 'Produce', unit: 'Bytes per second', format: byteRate },
  { name: 'consumer_byte_rate', label: 'Fetch', unit: 'Bytes per second', format: byteRate },
  { name: 'request_percentage', label: 'Request time', unit: 'Percent of one thread', format: (value) => `${value} %` },
  { name: 'controller_mutation_rate', label: 'Partition mutations', unit: 'Per second', format: rate },
  { name: 'connection_creation_rate', label: 'New connections', unit: 'Per second', format: rate, isForIP: true },
];

function quotaEntityText({ entity }) {
  return Object.entries(entity)
    .map(([type, name]) => `${ENTITY_LABELS[type]} ${name ?? '(default)'}`)
    .join(', ');
}

const COLUMNS = [
  {
    label: 'Applies to',
    value: quotaEntityText,
    cell: ({ entity }) =>
      h(
        'span.inline-list',
        Object.entries(entity).map(([type, name]) =>
          h('span', tag(ENTITY_LABELS[type]), ' ', name === null ? h('em', 'default') : h('strong.name', name)),
        ),
      ),
  },
  ...LIMITS.map(({ name, label, format }) =>
    numberColumn(
      label,
      (quota) => quota.limits[name],
      (value) => (value === undefined ? UNKNOWN : format(value)),
    ),
  ),
  {
    cell: (quota) =>
      mayOnCluster('ALTER_CONFIGS') && [
        iconButton(`Edit the quota of ${quotaEntityText(quota)}`, 'edit', () => openQuotaDialog(quota), writes()),
        iconButton(`Delete the quota of ${quotaEntityText(quota)}`, 'trash', () => confirmDeletion(quota), writes()),
      ],
  },
];

export default function quotasPage() {
  return [
    pageHeader({
      title: 'Quotas',
      description: 'Each broker enforces these limits separately, by delaying its responses.',
      actions:
        mayOnCluster('ALTER_CONFIGS') &&
        button('Add quota', () => openQuotaDialog(null), writes({ symbol: 'plus', kind: 'primary' })),
    }),
    card(
      {},
      whenLoaded(poll('quotas', {}, 5), ({ quotas }) =>
        table({
          label: 'quotas',
          rows: quotas,
          columns: COLUMNS,
          key: quotaEntityText,
          search: quotaEntityText,
          empty: emptyState('gauge', 'No quotas', 'Add a quota to limit a user, a client ID or an IP address.'),
        }),
      ),
    ),
  ];
}

/** Returns the quota changes that remove all limits of `quota`. */
const limitRemovals = (quota) => Object.fromEntries(Object.keys(quota?.limits ?? {}).map((name) => [name, null]));

/** Opens the dialog that edits `quota`, or that adds a quota if `quota` is null. */
function openQuotaDialog(quota) {
  const entityTypes = ({ scope = 'user' }) => (quota ? Object.keys(quota.entity) : scope.split(' '));
  const limitsFor = (values) => LIMITS.filter(({ isForIP = false }) => isForIP === entityTypes(values).includes('ip'));
  openForm({
    title: quota ? `Quota of ${quotaEntityText(quota)}` : 'Add quota',
    action: 'Save',
    fields: (values) => [
      !quota && selectField('Applies to', 'scope', SCOPES),
      !quota &&
        fieldRow(
          entityTypes(values).map((type) =>
            textField(ENTITY_LABELS[type], type, { hint: 'Leave the name empty to set the default quota.' }),
          ),
        ),
      h(
        'div.field-grid',
        limitsFor(values).map(({ name, label, unit }) =>
          numberField(label, name, { step: 'any', placeholder: 'Unlimited', value: quota?.limits[name], hint: unit }),
        ),
      ),
    ],
    submit: async (values) => {
      const entity =
        quota?.entity ?? Object.fromEntries(entityTypes(values).map((type) => [type, values[type] || null]));
      const entered = limitsFor(values)
        .filter(({ name }) => values[name])
        .map(({ name }) => [name, Number(values[name])]);
      if (entered.length === 0) throw new Error('Enter at least one limit.');
      const limits = { ...limitRemovals(quota), ...Object.fromEntries(entered) };
      await post('quotas/set', { entity, limits, confirm: 'quota' });
      return 'The quota was saved.';
    },
  });
}

function confirmDeletion(quota) {
  confirmAction({
    title: 'Delete quota',
    text: `The limits of ${quotaEntityText(quota)} will be removed. A less specific quota then applies, if there is one.`,
    action: 'Delete quota',
    submit: async () => {
      await post('quotas/set', { entity: quota.entity, limits: limitRemovals(quota), confirm: 'quota' });
      return 'The quota was deleted.';
    },
  });
}
