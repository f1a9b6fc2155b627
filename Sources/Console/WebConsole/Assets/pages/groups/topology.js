// The topology of a streams group as a graph of topics and subtopologies, and the tasks of its members.

import { h } from '../../core/dom.js';
import { plural, sum, UNKNOWN } from '../../core/format.js';
import { href } from '../../core/router.js';
import { card } from '../../ui/layout.js';
import { emptyState, tag } from '../../ui/status.js';
import { table } from '../../ui/table.js';

const NODE = { width: 250, height: 52, pitchX: 274, pitchY: 92 };
const LABEL_LENGTH_MAX = 31;

export function topologyTab({ id, streams }) {
  const description =
    `Epoch ${streams.topologyEpoch}. The broker knows the source and internal topics, but not the ` +
    'operators or the output topics.';
  return [
    card(
      { title: 'Topology', description },
      streams.subtopologies.length > 0
        ? topologyDrawing(buildGraph(id, streams))
        : emptyState('streams', 'No topology', 'No member has sent the application’s topology yet.'),
    ),
    card({ title: 'Tasks' }, taskTable(streams.members)),
  ];
}

function buildGraph(application, { subtopologies, members }) {
  const nodes = new Map();
  const edges = [];
  const topic = (name, kind) => {
    // The names of internal topics start with the application ID. The label omits this prefix.
    const label = kind !== 'Source' && name.startsWith(`${application}-`) ? name.slice(application.length + 1) : name;
    if (!nodes.has(name)) nodes.set(name, { topic: name, label, note: `${kind} topic`, rank: 0 });
    return nodes.get(name);
  };
  const activeTasks = members.flatMap((member) => member.active);
  for (const { id, sources, repartitionSources, repartitionSinks, changelogs } of subtopologies) {
    const tasks = sum(
      activeTasks.filter((row) => row.subtopology === id),
      (row) => row.partitions.length,
    );
    const node = { label: `Subtopology ${id}`, note: plural(tasks, 'active task'), rank: 0 };
    // A subtopology's label contains a space, so it cannot collide with a topic name.
    nodes.set(node.label, node);
    edges.push(
      ...sources.map((name) => [topic(name, 'Source'), node]),
      ...repartitionSources.map((name) => [topic(name, 'Repartition'), node]),
      ...repartitionSinks.map((name) => [node, topic(name, 'Repartition')]),
      ...changelogs.map((name) => [node, topic(name, 'Changelog')]),
    );
  }
  return { nodes: [...nodes.values()], edges };
}

/** Places every node in a row below its inputs. The number of passes is limited, so a cycle cannot loop forever. */
function assignNodePositions(nodes, edges) {
  for (let pass = 0; pass < nodes.length; pass += 1) {
    const upward = edges.filter(([from, to]) => to.rank <= from.rank);
    if (upward.length === 0) break;
    for (const [from, to] of upward) to.rank = Math.max(to.rank, from.rank + 1);
  }
  for (const source of nodes.filter((node) => !edges.some(([, to]) => to === node))) {
    const readers = edges.filter(([from]) => from === source).map(([, to]) => to.rank);
    if (readers.length > 0) source.rank = Math.min(...readers) - 1;
  }
  const rows = [...Map.groupBy(nodes, (node) => node.rank)].sort(([first], [second]) => first - second);
  const width = NODE.pitchX * Math.max(...rows.map(([, row]) => row.length));
  for (const [rowIndex, [, row]] of rows.entries()) {
    for (const [index, node] of row.entries()) {
      node.x = width / 2 + (index - (row.length - 1) / 2) * NODE.pitchX;
      node.y = 2 + rowIndex * NODE.pitchY;
    }
  }
  return { width, height: (rows.length - 1) * NODE.pitchY + NODE.height + 4 };
}

function topologyDrawing({ nodes, edges }) {
  return h(
    'div.topology',
    h(
      'svg',
      { ...assignNodePositions(nodes, edges), role: 'group', 'aria-label': 'Topology graph' },
      edges.map(([from, to]) => {
        const [top, bottom] = [from.y + NODE.height, to.y - 2];
        const middle = (top + bottom) / 2;
        const curve = `M${from.x} ${top}C${from.x} ${middle} ${to.x} ${middle - 8} ${to.x} ${bottom}`;
        return h('path', { d: `${curve}m-4-5 4 5 4-5`, role: 'img', 'aria-label': `${from.label} to ${to.label}` });
      }),
      nodes.map(({ topic, label, note, x, y }) =>
        h(
          topic ? 'a' : 'g.subtopology',
          { href: topic && href(['topics', topic]) },
          h('title', topic ?? label),
          h('rect', { x: x - NODE.width / 2, y, width: NODE.width, height: NODE.height, rx: topic ? 8 : 26 }),
          h('text', { x, y: y + 22 }, label.length > LABEL_LENGTH_MAX ? `…${label.slice(-LABEL_LENGTH_MAX)}` : label),
          h('text.note', { x, y: y + 39 }, note),
        ),
      ),
    ),
  );
}

function taskTable(members) {
  const taskColumn = (label, role) => ({
    label,
    cell: (member) => {
      const names = member[role].flatMap((row) => row.partitions.map((partition) => `${row.subtopology}_${partition}`));
      return names.length > 0 ? h('span.inline-list.tasks', names.map(tag)) : h('span.muted', UNKNOWN);
    },
  });
  return table({
    label: 'tasks',
    rows: members,
    key: (member) => member.id,
    empty: emptyState('user', 'No members', 'No instance of this application is running.'),
    columns: [
      { label: 'Member', value: (member) => member.id, cell: (member) => h('code.name', member.id) },
      { label: 'Process', value: (member) => member.processId, cell: (member) => h('code.name', member.processId) },
      taskColumn('Active', 'active'),
      taskColumn('Standby', 'standby'),
      taskColumn('Warm-up', 'warmup'),
    ],
  });
}
