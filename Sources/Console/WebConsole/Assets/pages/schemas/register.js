// The dialog that checks a schema version for compatibility and registers it.

import { post, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { navigate } from '../../core/router.js';
import { redraw } from '../../core/view.js';
import { openForm } from '../../ui/dialog.js';
import { fieldRow, parsePairs, selectField, textArea, textField } from '../../ui/fields.js';
import { button } from '../../ui/layout.js';
import { notice } from '../../ui/status.js';
import { SCHEMA_TYPES } from './formats.js';

/** Opens the dialog with the text of the schema version `base`. Without `base`, the user also enters a subject. */
export function openRegister(base) {
  /** The result of the latest compatibility check. The result is hidden once the user changes the form. */
  let check = null;
  const runCheck = async (event) => {
    const values = Object.fromEntries(new FormData(event.currentTarget.form));
    const started = { values: JSON.stringify(values) };
    check = started;
    try {
      started.result = await post('schemas/check', schemaRequestBody(values));
    } catch (error) {
      started.error = error;
    }
    redraw();
  };
  const references = base?.references.map(({ name, subject, version }) => `${name}=${subject}:${version}`).join('\n');
  openForm({
    title: base ? `New version of ${base.subject}` : 'Register a schema',
    action: 'Register',
    kind: 'wide',
    obstacle: session.readOnly && session.readOnlyReason,
    fields: (values) => [
      fieldRow(
        textField('Subject', 'subject', {
          value: base?.subject,
          readonly: Boolean(base),
          required: true,
          placeholder: 'orders-value',
        }),
        selectField('Type', 'type', SCHEMA_TYPES, { value: base?.type }),
      ),
      textArea('Schema', 'schema', { rows: 14, value: base?.text, required: true }),
      textArea('References', 'references', {
        rows: 2,
        value: references,
        hint: 'Optional. One name=subject:version per line.',
      }),
      h('div.actions', button('Check compatibility', runCheck)),
      check && (!('schema' in values) || JSON.stringify(values) === check.values) && compatibilityNotice(check),
    ],
    submit: async (values) => {
      const { id, version } = await post('schemas/register', schemaRequestBody(values));
      navigate(['schemas', values.subject], { version });
      return `The schema is version ${version} of ${values.subject}, and has the ID ${id}.`;
    },
  });
}

function schemaRequestBody({ references, ...values }) {
  return {
    ...values,
    references: parsePairs(references).map(([name, target]) => {
      const [, subject, version] = target.trim().match(/^(.+):(\d+)$/) ?? [];
      if (!subject) throw new Error(`The reference ${name} is not of the form name=subject:version.`);
      return { name, subject, version: Number(version) };
    }),
  };
}

function compatibilityNotice({ result, error }) {
  if (error) return notice('bad', error.message);
  if (!result) return notice('info', 'Checking…');
  if (result.compatible) return notice('good', 'The schema is compatible.');
  return notice('bad', ['The schema is not compatible.', result.messages.map((message) => h('p', message))]);
}
