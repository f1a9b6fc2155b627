// The dialogs that produce a new record or a copy of a stored record.

import { post, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { openForm } from '../../ui/dialog.js';
import {
  fieldRow,
  numberField,
  optionalNumber,
  parsePairs,
  selectField,
  textArea,
  textField,
} from '../../ui/fields.js';
import { reloadRecords } from './browser.js';

export function openProduce({ name, partitions }) {
  const encodings = [
    ['text', 'Text or JSON'],
    ['hex', 'Hex'],
    ['base64', 'Base64'],
    ...(session.features.schemas ? [['schema', 'JSON, encoded with the schema']] : []),
  ];
  openForm({
    title: `Produce to ${name}`,
    action: 'Produce',
    kind: 'wide',
    fields: ({ valueEncoding }) => [
      textField('Key', 'key', { placeholder: 'null' }),
      textArea('Value', 'value', { rows: 7, disabled: valueEncoding === 'null' }),
      textArea('Headers', 'headers', { rows: 2, hint: 'Optional. One name=value per line.' }),
      fieldRow(
        selectField('Key format', 'keyEncoding', encodings),
        selectField('Value format', 'valueEncoding', [...encodings, ['null', 'Null (tombstone)']]),
        selectField('Partition', 'partition', [['', 'Automatic'], ...partitions.map((row) => row.partition)]),
      ),
    ],
    submit: async ({ key, value, headers, keyEncoding, valueEncoding, partition }) => {
      const written = await post('records/produce', {
        topic: name,
        partition: optionalNumber(partition),
        ...(key !== '' && { key, keyEncoding }),
        ...(valueEncoding !== 'null' && { value, valueEncoding }),
        headers: parsePairs(headers).map(([header, text]) => ({ name: header, value: text })),
      });
      reloadRecords();
      return `The record was written to partition ${written.partition} at offset ${written.offset}.`;
    },
  });
}

export function openResend(topic, { partition, offset }) {
  openForm({
    title: 'Send the record again',
    action: 'Send',
    fields: ({ toTopic = topic }) => [
      h(
        'p',
        `The copy has the key, value and headers of offset ${offset} in partition ${partition}, and a new timestamp.`,
      ),
      fieldRow(
        textField('Topic', 'toTopic', { value: topic, required: true }),
        numberField('Partition', 'toPartition', { placeholder: toTopic === topic ? partition : 'Automatic' }),
      ),
    ],
    submit: async ({ toTopic, toPartition }) => {
      const written = await post('records/resend', {
        topic,
        partition,
        offset,
        toTopic,
        toPartition: optionalNumber(toPartition),
      });
      reloadRecords();
      return `The record was written to partition ${written.partition} of ${toTopic} at offset ${written.offset}.`;
    },
  });
}
