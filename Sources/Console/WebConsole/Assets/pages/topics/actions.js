// The dialogs that create, change, empty and delete a topic.

import { post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { navigate } from '../../core/router.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { fieldRow, numberField, optionalNumber, parsePairs, textArea, textField } from '../../ui/fields.js';
import { notice } from '../../ui/status.js';
import { recordDeletionWarning } from '../config-table.js';

export function openCreateTopic() {
  openForm({
    title: 'Create topic',
    action: 'Create',
    fields: () => [
      textField('Name', 'name', {
        required: true,
        maxlength: 249,
        hint: 'Letters, digits, periods, underscores and hyphens.',
      }),
      fieldRow(
        numberField('Partitions', 'partitions', { min: 1, placeholder: 'Broker default' }),
        numberField('Replication factor', 'replicationFactor', { min: 1, placeholder: 'Broker default' }),
      ),
      textArea('Configuration', 'configs', {
        placeholder: 'cleanup.policy=compact',
        hint: 'Optional. One name=value per line.',
      }),
    ],
    submit: async ({ name, partitions, replicationFactor, configs }) => {
      await post('topics/create', {
        name,
        partitions: optionalNumber(partitions),
        replicationFactor: optionalNumber(replicationFactor),
        configs: Object.fromEntries(parsePairs(configs)),
      });
      navigate(['topics', name]);
      return `Topic ${name} was created.`;
    },
  });
}

export function openAddPartitions({ name, partitions }) {
  openForm({
    title: 'Add partitions',
    action: 'Add partitions',
    fields: () => [
      numberField('New partition count', 'count', {
        required: true,
        min: partitions.length + 1,
        hint: `The current count is ${partitions.length}.`,
      }),
      notice(
        'warning',
        'Partitions cannot be removed again. New records with an existing key may go to a different ' +
          'partition than before.',
      ),
    ],
    submit: async ({ count }) => {
      await post('topics/add-partitions', { name, count: Number(count), confirm: name });
      return `Topic ${name} now has ${count} partitions.`;
    },
  });
}

async function changeTopicSetting(name, setting, value) {
  await post('topics/configure', { name, configs: { [setting]: value }, confirm: name });
  return `${setting} was changed.`;
}

export function openEditSetting(topic, config) {
  const warning = recordDeletionWarning(config.name);
  openForm({
    title: `Configure ${topic}`,
    action: 'Save',
    fields: () => [
      textField(h('code', config.name), 'value', { value: config.value ?? '' }),
      warning && notice('warning', warning),
    ],
    submit: ({ value }) => changeTopicSetting(topic, config.name, value),
  });
}

export function confirmRestoreDefault(topic, config) {
  confirmAction({
    title: 'Restore the default',
    text: [
      `Topic ${topic} will use the broker’s value of `,
      h('code', config.name),
      '. ',
      recordDeletionWarning(config.name),
    ],
    action: 'Restore',
    submit: () => changeTopicSetting(topic, config.name, null),
  });
}

const PROTECTION = 'deletion.protection.enable';

/** True if the topic rejects deletion. `configs` is null if the user may not describe the configuration. */
export const isProtected = ({ configs }) =>
  Boolean(configs?.some((config) => config.name === PROTECTION && config.value === 'true'));

export function confirmProtection(topic) {
  const protects = !isProtected(topic);
  // The metadata topic of tiered storage is protected by default, so removing its override is not enough.
  const unprotected = topic.name === '__remote_log_metadata' ? 'false' : null;
  confirmAction({
    title: protects ? 'Protect topic' : 'Remove protection',
    text: protects
      ? 'The brokers will reject requests to delete this topic or its records. Retention and compaction still apply.'
      : 'Users with the permission will again be able to delete this topic and its records.',
    action: protects ? 'Protect topic' : 'Remove protection',
    isDestructive: !protects,
    submit: () => changeTopicSetting(topic.name, PROTECTION, protects ? 'true' : unprotected),
  });
}

/** Returns the reason why the brokers would reject a request to delete the topic's records, if any. */
function obstacleToEmptying(topic) {
  if (isProtected(topic)) return 'This topic is protected from deletion. Remove the protection first.';
  const isCompactOnly = topic.configs?.some(({ name, value }) => name === 'cleanup.policy' && value === 'compact');
  return isCompactOnly && 'A compacted topic cannot be emptied. Set cleanup.policy to compact,delete first.';
}

export function confirmEmptyTopic(topic) {
  const { name } = topic;
  confirmAction({
    title: 'Empty topic',
    text:
      'All records that the topic now holds will be deleted, and cannot be undeleted. The topic keeps its ' +
      'partitions and its configuration, and new records continue at the current offsets.',
    obstacle: obstacleToEmptying(topic),
    action: 'Empty topic',
    typeToConfirm: name,
    submit: async ({ confirm }) => {
      await post('topics/empty', { name, confirm });
      return `Topic ${name} was emptied.`;
    },
  });
}

export function confirmDeleteTopic(topic) {
  const { name } = topic;
  confirmAction({
    title: 'Delete topic',
    text:
      'The topic and all of its records will be deleted. If the cluster retains the topic, you can undelete it ' +
      'for a limited time under Deleted topics.',
    obstacle: isProtected(topic) && 'This topic is protected from deletion. Remove the protection first.',
    action: 'Delete topic',
    typeToConfirm: name,
    submit: async ({ confirm }) => {
      await post('topics/delete', { name, confirm });
      navigate(['topics']);
      return `Topic ${name} was deleted.`;
    },
  });
}
