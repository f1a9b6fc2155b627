import { h } from '../../core/dom.js';
import { clock, count, dateTime, plural } from '../../core/format.js';
import { icon } from '../../ui/icons.js';
import { groupLink, topicLink } from '../../ui/layout.js';
import { emptyState, SEVERITY_TONES } from '../../ui/status.js';

export const EVENT_KINDS = {
  broker: { label: 'Brokers', symbol: 'broker' },
  controller: { label: 'Controller', symbol: 'cluster' },
  election: { label: 'Elections', symbol: 'crown' },
  isr: { label: 'ISR', symbol: 'sync' },
  rebalance: { label: 'Rebalances', symbol: 'group' },
  reassignment: { label: 'Reassignments', symbol: 'move' },
  topic: { label: 'Topics', symbol: 'topic' },
};

/** Returns a list of events. With `isBrief`, the list omits the affected partitions. */
export function eventList(events, { isBrief = false } = {}) {
  if (events.length === 0) {
    return emptyState('clock', 'No events', 'Elections, ISR changes and rebalances appear here with their causes.');
  }
  const today = new Date().toDateString();
  return h(
    'ol.events',
    events.map((event) => {
      const tone = SEVERITY_TONES[event.severity];
      const isToday = new Date(event.time).toDateString() === today;
      return h(
        'li',
        { key: event.id, class: tone },
        h('span.event-icon', icon(EVENT_KINDS[event.kind].symbol)),
        h(
          'div.event-text',
          h('strong', event.summary, tone !== 'info' && [icon(tone), h('span.visually-hidden', event.severity)]),
          h('p.muted', event.cause),
          !isBrief && event.group && groupLink(event.group, { tab: 'rebalances' }),
          !isBrief && event.partitions.length > 0 && affectedPartitions(event),
        ),
        h('time.muted', { title: dateTime(event.time) }, isToday ? clock(event.time) : dateTime(event.time)),
      );
    }),
  );
}

function affectedPartitions({ partitions, partitionCount }) {
  const change = (before, after) => (before === after ? after : `${before} → ${after}`);
  const leader = (id) => (id === null || id < 0 ? 'none' : String(id));
  const members = (ids) => ids.join(', ') || 'empty';
  return h(
    'details',
    h('summary', plural(partitionCount, 'partition')),
    h(
      'table',
      { 'aria-label': 'affected partitions' },
      h(
        'thead',
        h(
          'tr',
          ['Topic', 'Partition', 'Leader', 'ISR'].map((label) => h('th', { scope: 'col' }, label)),
        ),
      ),
      h(
        'tbody',
        partitions.map((row) =>
          h(
            'tr',
            h('td', topicLink(row.topic)),
            h('td', row.partition),
            h('td', change(leader(row.previousLeader), leader(row.leader))),
            h('td', change(members(row.previousIsr), members(row.isr))),
          ),
        ),
      ),
    ),
    partitionCount > partitions.length && h('p.muted', `and ${count(partitionCount - partitions.length)} more`),
  );
}
