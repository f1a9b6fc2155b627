// The page of one subject. Each version is shown in full or as a diff against another version.

import { may, mayOnCluster } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { href, param, setParams } from '../../core/router.js';
import { retain } from '../../core/view.js';
import { codeBlock, highlightJSON } from '../../ui/code.js';
import { select } from '../../ui/fields.js';
import { button, card, copyButton, iconButton, pageHeader, properties, segmented, writes } from '../../ui/layout.js';
import { tag, whenLoaded } from '../../ui/status.js';
import { confirmDeleteSchema, openSetCompatibility } from './actions.js';
import { schemaType } from './formats.js';
import { openRegister } from './register.js';

const LINE_CLASSES = { '+': 'added', '-': 'removed' };

/** A change of a subject needs an operation on the subject's topic, or Alter on the cluster. */
const mayChange = (operation, schema) => may(operation, schema) || mayOnCluster('ALTER');

export default function subjectPage(subject) {
  const resource = poll('schema', { subject, version: param('version'), against: param('against') }, 10);
  // Keep showing the current schema version while another version loads, so that the controls keep the focus.
  const shown = retain(`shown schema ${subject}`, () => ({}));
  shown.schema = resource.error ? resource.data : (resource.data ?? shown.schema);
  const { schema } = shown;
  return [
    pageHeader({
      title: subject,
      parent: { label: 'Schemas', path: ['schemas'] },
      badges: schema && [
        tag(schemaType(schema.type)),
        schema.compatibility && tag(`Compatibility: ${words(schema.compatibility)}`),
      ],
      actions: schema && [
        mayChange('DELETE', schema) && button('Delete', () => confirmDeleteSchema(schema), writes({ symbol: 'trash' })),
        mayChange('ALTER_CONFIGS', schema) && button('Set compatibility', () => openSetCompatibility(schema), writes()),
        mayChange('WRITE', schema) &&
          button('New version', () => openRegister(schema), { symbol: 'plus', kind: 'primary' }),
      ],
    }),
    schema
      ? h('div.schema-layout', versionList(schema), h('div.stack', versionCard(schema), referencesView(schema)))
      : whenLoaded(resource),
  ];
}

function versionList({ subject, versions, version }) {
  return h(
    'nav.card.versions',
    { 'aria-label': 'Versions' },
    versions.toReversed().map((number, index) =>
      h(
        'a',
        {
          key: number,
          href: href(['schemas', subject], { version: number, view: param('view') }),
          'aria-current': number === version ? 'page' : null,
        },
        `Version ${number}`,
        index === 0 && tag('Latest'),
      ),
    ),
  );
}

function versionCard(schema) {
  const { versions, version, id, type, text, against, diff } = schema;
  const showsDiff = diff && param('view') !== 'schema';
  const highlight = (line) => (type === 'PROTOBUF' ? line : highlightJSON(line));
  const lines = (op) => diff.filter((line) => line.op === op).length;
  const others = versions.filter((number) => number !== version).map((number) => [number, `Since version ${number}`]);
  const actions = [
    showsDiff &&
      select(others, {
        'aria-label': 'Compare with',
        value: String(against),
        onchange: (event) => setParams({ version, against: event.target.value }),
      }),
    diff &&
      segmented('View', { '': 'Changes', schema: 'Schema' }, showsDiff ? '' : 'schema', (view) => setParams({ view })),
    copyButton('Copy the schema', () => text),
    mayChange('DELETE', schema) &&
      iconButton('Delete this version', 'trash', () => confirmDeleteSchema(schema, version), writes()),
  ];
  const description = [`Schema ID ${id}`, showsDiff && ` · lines added: ${lines('+')}, removed: ${lines('-')}`];
  return card(
    { title: `Version ${version}`, description, actions },
    h(
      'div.card-body',
      showsDiff
        ? codeBlock(
            'Changes',
            diff.map((line) =>
              h('span.line', { class: LINE_CLASSES[line.op] }, `${line.op} `, highlight(line.text), '\n'),
            ),
          )
        : codeBlock('Schema', highlight(text)),
    ),
  );
}

function referencesView(schema) {
  return (
    schema.references.length > 0 &&
    card(
      { title: 'References' },
      h(
        'div.card-body',
        properties(
          schema.references.map(({ name, subject, version }) => [
            h('code', name),
            h('a', { href: href(['schemas', subject], { version }) }, `${subject}, version ${version}`),
          ]),
        ),
      ),
    )
  );
}
