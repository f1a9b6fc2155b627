// The page that lists the connectors of each configured Connect cluster.

import { mayOnCluster, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { UNKNOWN, words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { href } from '../../core/router.js';
import { button, card, pageHeader, writes } from '../../ui/layout.js';
import { emptyState, tag, whenLoaded } from '../../ui/status.js';
import { table } from '../../ui/table.js';
import { connectorBadge } from './badge.js';
import { openConnectorEditor, shortClassName } from './editor.js';

export default function connectorsPage() {
  return [
    pageHeader({ title: 'Connectors' }),
    session.features.connect
      ? whenLoaded(poll('connectors', {}, 3), ({ clusters }) => clusters.map(clusterCard))
      : card(
          {},
          emptyState('connector', 'No Connect cluster is configured', [
            'Set ',
            h('code', 'console.connect.urls'),
            ' to the REST address of a Connect worker.',
          ]),
        ),
  ];
}

function tasksCell({ tasks }) {
  return `${tasks.filter((task) => task.state === 'RUNNING').length} of ${tasks.length} running`;
}

function workerUnavailableView(error) {
  return h(
    'div',
    { role: 'alert' },
    emptyState(
      'connector',
      'Connect is not available',
      error,
      h('p.muted', 'Start a Connect worker, or correct ', h('code', 'console.connect.urls'), '.'),
    ),
  );
}

function clusterCard({ url, error, connectors }, index) {
  const link = ({ name }) => h('a.name', { href: href(['connectors', name], { cluster: url }) }, name);
  const actions =
    !error &&
    mayOnCluster('ALTER') &&
    button('Create connector', () => openConnectorEditor(url), writes({ symbol: 'plus', kind: 'primary' }));
  return card(
    { title: url, actions },
    error
      ? workerUnavailableView(error)
      : table({
          label: 'connectors',
          rows: connectors,
          prefix: index > 0 ? `${index}-` : '',
          key: (row) => row.name,
          search: (row) => `${row.name} ${row.class}`,
          empty: emptyState(
            'connector',
            'No connectors',
            'A connector copies records between Kafka and another system.',
          ),
          columns: [
            { label: 'Name', value: (row) => row.name, cell: link },
            { label: 'State', value: (row) => row.state, cell: connectorBadge },
            { label: 'Type', value: (row) => row.type, cell: (row) => tag(words(row.type)) },
            { label: 'Class', value: (row) => shortClassName(row.class) },
            { label: 'Tasks', cell: tasksCell },
            { label: 'Worker', value: (row) => row.worker ?? UNKNOWN },
          ],
        }),
  );
}
