// The dialogs that delete schemas and set the compatibility level of a subject.

import { post } from '../../core/api.js';
import { words } from '../../core/format.js';
import { navigate } from '../../core/router.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { selectField } from '../../ui/fields.js';

const LEVELS = {
  BACKWARD: 'A new version must be able to read the data of the previous version.',
  BACKWARD_TRANSITIVE: 'A new version must be able to read the data of all earlier versions.',
  FORWARD: 'The previous version must be able to read the data of a new version.',
  FORWARD_TRANSITIVE: 'All earlier versions must be able to read the data of a new version.',
  FULL: 'A new version and the previous version must be able to read each other’s data.',
  FULL_TRANSITIVE: 'A new version and all earlier versions must be able to read each other’s data.',
  NONE: 'New versions are not checked, so a new version can break the consumers.',
};

export function openSetCompatibility({ subject, compatibility }) {
  const current = compatibility ?? 'BACKWARD';
  openForm({
    title: `Compatibility of ${subject}`,
    action: 'Save',
    fields: ({ level = current }) =>
      selectField(
        'Compatibility level',
        'level',
        Object.keys(LEVELS).map((name) => [name, words(name)]),
        { value: level, hint: LEVELS[level] },
      ),
    submit: async ({ level }) => {
      await post('schemas/configure', { subject, compatibility: level, confirm: subject });
      return `The compatibility level of ${subject} was changed.`;
    },
  });
}

/** Opens the dialog that deletes one version of a subject, or all versions if `version` is undefined. */
export function confirmDeleteSchema({ subject, versions }, version) {
  const action = version ? `Delete version ${version}` : 'Delete subject';
  confirmAction({
    title: action,
    text:
      `${version ? `Version ${version}` : 'All versions'} of ${subject} will be deleted. Existing records stay ` +
      'readable, because the registry keeps the schema IDs. Producers that look up a deleted schema will fail.',
    action,
    typeToConfirm: subject,
    submit: async ({ confirm }) => {
      await post('schemas/delete', { subject, version, confirm });
      navigate(version && versions.length > 1 ? ['schemas', subject] : ['schemas']);
      return version ? `Version ${version} of ${subject} was deleted.` : `Subject ${subject} was deleted.`;
    },
  });
}
