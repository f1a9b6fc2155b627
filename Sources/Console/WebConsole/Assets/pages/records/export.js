// The dialog that downloads records as a file.

import { getFile } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { openForm } from '../../ui/dialog.js';
import { fieldRow, numberField, selectField } from '../../ui/fields.js';

/** How long the download URL stays valid. The browser reads the file only after `click` has returned. */
const FILE_LIFETIME_MS = 60_000;

/** Opens the export dialog. `query` holds the start and the search terms of the Records tab. */
export function openExport(query) {
  const isNewest = query.from === 'newest';
  openForm({
    title: 'Export records',
    action: 'Export',
    fields: () => [
      h(
        'p',
        `The file contains the ${isNewest ? 'newest records' : 'records from the selected start'} that match the ` +
          'search.',
      ),
      fieldRow(
        selectField('Format', 'format', [
          ['jsonl', 'JSON Lines'],
          ['csv', 'CSV'],
        ]),
        numberField('Records at most', 'limit', {
          value: isNewest ? query.limit : 10_000,
          min: 1,
          max: 100_000,
          required: true,
        }),
      ),
    ],
    submit: async ({ format, limit }) => {
      const { body, headers } = await getFile('records/export', { ...query, format, limit });
      const url = URL.createObjectURL(body);
      Object.assign(document.createElement('a'), { href: url, download: `${query.topic}.${format}` }).click();
      setTimeout(() => URL.revokeObjectURL(url), FILE_LIFETIME_MS);
      return headers.get('X-Export-Complete') === 'true'
        ? 'The records were exported.'
        : 'The export is incomplete, because it reached a limit or a partition was unavailable.';
    },
  });
}
