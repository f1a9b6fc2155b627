// The Users page, which lists and edits the SCRAM credentials that the cluster stores.

import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { poll } from '../../core/resource.js';
import { href } from '../../core/router.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { selectField, textField } from '../../ui/fields.js';
import { button, card, iconButton, pageHeader, writes } from '../../ui/layout.js';
import { emptyState, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';

const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256'];

const COLUMNS = [
  { label: 'User', value: (row) => row.name, cell: (row) => h('strong.name', row.name) },
  { label: 'Mechanism', value: (row) => row.mechanism, cell: (row) => tag(row.mechanism) },
  numberColumn('Iterations', (row) => row.iterations),
  { label: 'Access', cell: (row) => h('a', { href: href(['acls'], { q: `User:${row.name} ` }) }, 'Show ACLs') },
  {
    cell: (row) =>
      mayOnCluster('ALTER') && [
        iconButton(
          `Change the ${row.mechanism} password of ${row.name}`,
          'edit',
          () => openPasswordDialog(row),
          writes(),
        ),
        iconButton(
          `Delete the ${row.mechanism} credential of ${row.name}`,
          'trash',
          () => confirmDeletion(row),
          writes(),
        ),
      ],
  },
];

export default function usersPage() {
  return [
    pageHeader({
      title: 'Users',
      description: 'SCRAM credentials. Users of PLAIN, OAuth, Kerberos and TLS certificates are managed elsewhere.',
      actions:
        mayOnCluster('ALTER') &&
        button('Add user', () => openPasswordDialog(null), writes({ symbol: 'plus', kind: 'primary' })),
    }),
    card(
      {},
      whenLoaded(poll('users', {}, 5), ({ users }) =>
        table({
          label: 'users',
          rows: users.flatMap(({ name, credentials }) => credentials.map((credential) => ({ name, ...credential }))),
          columns: COLUMNS,
          key: (row) => `${row.mechanism} ${row.name}`,
          search: (row) => row.name,
          empty: emptyState('user', 'No users', 'Add a user to let clients authenticate with SCRAM.'),
        }),
      ),
    ),
  ];
}

/** Opens the dialog that changes the password of `credential`, or that adds a user if `credential` is null. */
function openPasswordDialog(credential) {
  openForm({
    title: credential ? `Change the password of ${credential.name}` : 'Add user',
    action: 'Save',
    fields: () => [
      !credential && textField('Name', 'name', { required: true, hint: 'An existing user’s password is replaced.' }),
      textField('Password', 'password', { type: 'password', required: true, autocomplete: 'new-password' }),
      !credential && selectField('Mechanism', 'mechanism', MECHANISMS),
    ],
    submit: async (values) => {
      const { name, mechanism, password } = { ...credential, ...values };
      await post('users/set', { name, mechanism, password, confirm: name });
      return `The password of ${name} was saved.`;
    },
  });
}

function confirmDeletion({ name, mechanism }) {
  confirmAction({
    title: 'Delete credential',
    text: `The user will no longer be able to authenticate with ${mechanism}. The user’s ACLs and quotas remain.`,
    action: 'Delete credential',
    typeToConfirm: name,
    submit: async ({ confirm }) => {
      await post('users/delete', { name, mechanism, confirm });
      return `The ${mechanism} credential of ${name} was deleted.`;
    },
  });
}
