// The page that lists the subjects of the schema registry.

import { mayOnAnyTopic, mayOnCluster, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { UNKNOWN, words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { href } from '../../core/router.js';
import { button, card, pageHeader, topicLink, writes } from '../../ui/layout.js';
import { emptyState, tag, whenLoaded } from '../../ui/status.js';
import { table } from '../../ui/table.js';
import { openRegister } from './register.js';

export default function schemasPage() {
  const resource = session.features.schemas && poll('schemas', {}, 5);
  const compatibility = resource.data?.compatibility;
  return [
    pageHeader({
      title: 'Schemas',
      description: compatibility && `The default compatibility level is ${words(compatibility).toLowerCase()}.`,
      actions:
        resource &&
        (mayOnAnyTopic('WRITE') || mayOnCluster('ALTER')) &&
        button('Register a schema', () => openRegister(), writes({ symbol: 'plus', kind: 'primary' })),
    }),
    card(
      {},
      resource
        ? whenLoaded(resource, subjectTable)
        : emptyState('schema', 'No schema registry is configured', [
            'Set ',
            h('code', 'console.schema.registry.url'),
            ' to browse schemas and decode records.',
          ]),
    ),
  ];
}

function subjectTable({ subjects }) {
  const topics = new Set(poll('topics', {}, 30).data?.topics.map(({ name }) => name));
  // By default, serializers register a topic's schemas as TOPIC-key and TOPIC-value.
  const topicCell = (subject) => {
    const [, topic, part] = subject.match(/^(.*)-(key|value)$/) ?? [];
    return topics.has(topic) ? [topicLink(topic, { tab: 'records' }), ' ', tag(words(part))] : h('span.muted', UNKNOWN);
  };
  return table({
    label: 'subjects',
    rows: subjects,
    key: String,
    search: String,
    empty: emptyState('schema', 'No subjects', 'A subject appears when a producer registers its first schema.'),
    columns: [
      { label: 'Subject', value: String, cell: (name) => h('a.name', { href: href(['schemas', name]) }, name) },
      { label: 'Topic', cell: topicCell },
    ],
  });
}
