// The page that lists all consumer, share and streams groups with their lag.

import { h } from '../../core/dom.js';
import { count, seconds, sum, words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { param, setParams } from '../../core/router.js';
import { select } from '../../ui/fields.js';
import { card, firstOf, groupLink, pageHeader, statisticsRow, topicLink } from '../../ui/layout.js';
import { bar, emptyState, notice, stateBadge, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';

export default function groupsPage() {
  return [pageHeader({ title: 'Groups' }), whenLoaded(poll('groups', {}, 3), groupListContent)];
}

function groupListContent({ groups, silentBrokers, sampledAt }) {
  const filter = (name, label) =>
    select(
      [
        ['', label],
        ...[...new Set([...groups.map((group) => group[name]), param(name)])]
          .filter(Boolean)
          .sort()
          .map((value) => [value, words(value)]),
      ],
      { 'aria-label': words(name), value: param(name), onchange: (event) => setParams({ [name]: event.target.value }) },
    );
  const rows = groups.filter((group) => ['state', 'type'].every((name) => !param(name) || group[name] === param(name)));
  const rebalancing = groups.filter(({ state }) => /rebalance|assigning|reconciling/i.test(state)).length;
  // A group that was described and has no offsets has no lag. The lag of any other group must be known.
  const readers = groups.filter(({ members, topics }) => members === null || topics.length > 0);
  const lag = sampledAt && silentBrokers.length === 0 ? sum(readers, (group) => group.lag) : null;
  return [
    silentBrokers.map((id) => notice('warning', `Broker ${id} does not respond, so its groups are missing.`)),
    statisticsRow([
      { label: 'Groups', value: count(groups.length) },
      { label: 'Rebalancing', value: count(rebalancing), tone: rebalancing > 0 && 'warning' },
      { label: 'Total lag', value: count(lag), note: 'records' },
      { label: 'Longest lag', value: lag === null ? null : seconds(highestValue(groups, 'lagSeconds')) },
    ]),
    card(
      {},
      groupTable(rows, {
        controls: groups.length > 0 && [filter('state', 'All states'), filter('type', 'All types')],
        empty: emptyState('group', 'No groups', 'A group appears here when a consumer joins it or commits an offset.'),
      }),
    ),
  ];
}

const highestValue = (rows, name) => rows.reduce((most, row) => Math.max(most, row[name] ?? 0), 0);

/** Returns two table columns: the lag in records, with a bar that compares the rows, and the lag in seconds. */
export function lagColumns(rows) {
  const most = highestValue(rows, 'lag');
  return [
    { ...numberColumn('Lag', (row) => row.lag), cell: (row) => h('span.with-bar', count(row.lag), bar(row.lag, most)) },
    numberColumn('Time behind', (row) => row.lagSeconds, seconds),
  ];
}

/** Returns a `table` of groups. `linkQuery` selects the tab that a group's link opens. */
export function groupTable(rows, { linkQuery, ...options }) {
  return table({
    label: 'groups',
    rows,
    key: (group) => group.id,
    search: (group) => [group.id, ...group.topics].join(' '),
    columns: [
      { label: 'Group', value: (group) => group.id, cell: (group) => groupLink(group.id, linkQuery) },
      { label: 'State', value: (group) => group.state, cell: (group) => stateBadge(group.state) },
      { label: 'Type', value: (group) => group.type, cell: (group) => tag(group.type) },
      numberColumn('Members', (group) => group.members),
      { label: 'Topics', cell: (group) => firstOf(group.topics, 2, topicLink) },
      ...lagColumns(rows),
    ],
    ...options,
  });
}
