// The timeline of elections, ISR changes and rebalances.

import { h } from '../../core/dom.js';
import { poll } from '../../core/resource.js';
import { param, setParams } from '../../core/router.js';
import { searchBox } from '../../ui/fields.js';
import { card, pageHeader, segmented } from '../../ui/layout.js';
import { notice, whenLoaded } from '../../ui/status.js';
import { EVENT_KINDS, eventList } from './events.js';

const KIND_LABELS = Object.fromEntries(Object.entries(EVENT_KINDS).map(([kind, { label }]) => [kind, label]));

export default function timelinePage() {
  return [
    pageHeader({ title: 'Timeline', description: 'Recent changes in the cluster and their causes, newest first.' }),
    timeline({}),
  ];
}

/** Returns the timeline of events. `scope` may limit the events to one `topic` or one `group`. */
export function timeline(scope) {
  const [kind, text] = [param('kind'), param('q')];
  const matches = (event) =>
    (!kind || event.kind === kind) &&
    [event.summary, event.cause, ...event.partitions.map(({ topic }) => topic)]
      .join(' ')
      .toLowerCase()
      .includes(text.trim().toLowerCase());
  return card(
    {},
    h(
      'div.toolbar',
      searchBox('Filter events', text, (q) => setParams({ q })),
      segmented('Kind of event', { '': 'All', ...KIND_LABELS }, kind, (selected) => setParams({ kind: selected })),
    ),
    whenLoaded(poll('timeline', { ...scope, limit: 200 }, 2), ({ events, source }) => [
      source === 'polling' &&
        notice(
          'info',
          'The console cannot read this cluster’s metadata log. It infers events ' +
            'and their causes by comparing the cluster’s state over time, starting when it was first opened.',
        ),
      eventList(events.filter(matches)),
    ]),
  );
}
