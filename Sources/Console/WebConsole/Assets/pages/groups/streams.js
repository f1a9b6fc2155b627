// The page that lists the streams groups (KIP-1071).

import { poll } from '../../core/resource.js';
import { card, pageHeader } from '../../ui/layout.js';
import { emptyState, whenLoaded } from '../../ui/status.js';
import { groupTable } from './list.js';

export default function streamsPage() {
  return [
    pageHeader({ title: 'Streams', description: 'Stream processing applications and their topologies.' }),
    card(
      {},
      whenLoaded(poll('groups', {}, 3), ({ groups }) =>
        groupTable(
          groups.filter((group) => group.type === 'Streams'),
          {
            linkQuery: { tab: 'topology' },
            empty: emptyState(
              'streams',
              'No streams groups',
              'MartletStreams applications appear here, and so do Kafka ' +
                'Streams applications with group.protocol=streams. Other applications appear under Groups.',
            ),
          },
        ),
      ),
    ),
  ];
}
