// The page of one connector, with its tasks, failures and configuration.

import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { count, dateTime, duration, UNKNOWN, words } from '../../core/format.js';
import { poll, refreshAll } from '../../core/resource.js';
import { navigate, param } from '../../core/router.js';
import { codeBlock } from '../../ui/code.js';
import { confirmAction } from '../../ui/dialog.js';
import { button, card, firstOf, pageHeader, properties, topicLink, writes } from '../../ui/layout.js';
import { badge, notice, stateBadge, tag, whenLoaded } from '../../ui/status.js';
import { table } from '../../ui/table.js';
import { toast } from '../../ui/toast.js';
import { connectorBadge } from './badge.js';
import { openConnectorEditor } from './editor.js';

export default function connectorPage(name) {
  const target = { cluster: param('cluster', null), name };
  const resource = poll('connector', target, 2);
  const connector = resource.data;
  return [
    pageHeader({
      title: name,
      parent: { label: 'Connectors', path: ['connectors'] },
      badges: connector && [connectorBadge(connector), tag(words(connector.type))],
      description: connector?.class,
      actions: connector && connectorActionButtons(target, connector.state),
    }),
    whenLoaded(resource, () => connectorPageContent(target.cluster, connector)),
  ];
}

function progressCell({ progress }) {
  if (!progress) return UNKNOWN;
  const { activity, completed, total } = progress;
  // The task's total is an estimate, so the completed count can exceed the total.
  return `${activity}: ${count(completed)}${total > completed ? ` of about ${count(total)}` : ''}`;
}

function taskNotices({ id, retrying, warnings }) {
  return [
    retrying && notice('warning', h('strong', `Task ${id} is retrying. `), retrying),
    warnings.map((warning) => notice('warning', h('strong', `Task ${id}: `), warning)),
  ];
}

/** Returns the card with the commits of each task to each table, or null unless the sink reports tables. */
function sinkTablesCard(tasks) {
  const rows = tasks.flatMap((task) => (task.sinkTables ?? []).map((row) => ({ ...row, task: task.id })));
  if (rows.length === 0) return null;
  const age = (time) => (time ? duration(Math.max(Date.now() - time, 0)) : UNKNOWN);
  const commits = (row) => (row.failure ? badge('bad', `Failing for ${age(row.failingSince)}`) : 'No failure');
  return card(
    { title: 'Tables' },
    table({
      label: 'tables',
      rows,
      key: (row) => `${row.task} ${row.table}`,
      columns: [
        { label: 'Table', value: (row) => row.table },
        { label: 'Task', value: (row) => `Task ${row.task}` },
        { label: 'Commits', cell: commits },
        { label: 'Last commit', cell: (row) => dateTime(row.committedAt) },
        { label: 'Snapshot', cell: (row) => row.snapshotId ?? UNKNOWN },
        { label: 'Duration', cell: (row) => duration(row.commitDurationMs) },
        { label: 'Uncommitted rows', cell: (row) => count(row.uncommittedRows) },
        { label: 'Oldest uncommitted', cell: (row) => age(row.uncommittedSince) },
        { label: 'Lag', cell: (row) => count(row.lag) },
      ],
    }),
  );
}

function connectorPageContent(cluster, connector) {
  const { trace, tasks, config, topics } = connector;
  const edit =
    mayOnCluster('ALTER') && button('Edit', () => openConnectorEditor(cluster, connector), writes({ symbol: 'edit' }));
  const failure = (title, text) => text && card({ title }, h('div.card-body', codeBlock(title, text)));
  const settings = Object.entries(config).map(([name, value]) => [h('code', name), h('code', value)]);
  return [
    failure('Why the connector failed', trace),
    tasks.map((task) => failure(`Why task ${task.id} failed`, task.trace)),
    connector.warnings.map((warning) => notice('warning', warning)),
    tasks.map(taskNotices),
    card(
      { title: 'Tasks' },
      table({
        label: 'tasks',
        rows: tasks,
        key: (task) => task.id,
        columns: [
          { label: 'Task', value: (task) => `Task ${task.id}` },
          { label: 'State', value: (task) => task.state, cell: (task) => stateBadge(task.state) },
          { label: 'Worker', value: (task) => task.worker ?? UNKNOWN },
          ...(tasks.some((task) => task.progress) ? [{ label: 'Progress', cell: progressCell }] : []),
        ],
      }),
    ),
    sinkTablesCard(tasks),
    card(
      { title: 'Topics' },
      h(
        'div.card-body',
        topics.length > 0
          ? firstOf(topics, 50, topicLink)
          : h('p.muted', 'The worker has not reported a topic for this connector.'),
      ),
    ),
    card({ title: 'Configuration', actions: edit }, h('div.card-body', properties(settings))),
  ];
}

function connectorActionButtons(target, state) {
  const request = async (action) => {
    await post('connectors/action', { ...target, action, confirm: target.name });
    return `The request to ${action} ${target.name} was accepted.`;
  };
  const immediately = (action) => () =>
    request(action)
      .then(toast, (error) => toast(error.message, 'bad'))
      .then(refreshAll);
  const confirmStop = () =>
    confirmAction({
      title: 'Stop connector',
      text: 'The connector and its tasks will shut down. Its configuration and offsets remain.',
      action: 'Stop connector',
      submit: () => request('stop'),
    });
  const confirmDeletion = () =>
    confirmAction({
      title: 'Delete connector',
      text: 'The connector will stop, and its configuration will be deleted. Its offsets remain.',
      action: 'Delete connector',
      typeToConfirm: target.name,
      submit: async () => {
        const message = await request('delete');
        navigate(['connectors']);
        return message;
      },
    });
  if (!mayOnCluster('ALTER')) return null;
  return [
    button('Delete', confirmDeletion, writes({ symbol: 'trash' })),
    button('Stop', confirmStop, writes({ symbol: 'stop', disabled: state === 'STOPPED' })),
    button('Restart', immediately('restart'), writes({ symbol: 'sync' })),
    ['PAUSED', 'STOPPED'].includes(state)
      ? button('Resume', immediately('resume'), writes({ symbol: 'play' }))
      : button('Pause', immediately('pause'), writes({ symbol: 'pause' })),
  ];
}
