import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { fieldRow, selectField, textField } from '../../ui/fields.js';
import { button, card, iconButton, pageHeader, writes } from '../../ui/layout.js';
import { badge, emptyState, notice, tag, whenLoaded } from '../../ui/status.js';
import { table } from '../../ui/table.js';

/** The operations that apply to each type of resource, besides ALL. */
const OPERATIONS = {
  TOPIC: ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS'],
  GROUP: ['READ', 'DELETE', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS'],
  CLUSTER: ['DESCRIBE', 'CREATE', 'ALTER', 'CLUSTER_ACTION', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'IDEMPOTENT_WRITE'],
  TRANSACTIONAL_ID: ['WRITE', 'DESCRIBE'],
  DELEGATION_TOKEN: ['DESCRIBE'],
  USER: ['CREATE_TOKENS', 'DESCRIBE_TOKENS'],
};
const CLUSTER_NAME = 'kafka-cluster';

const constantLabel = (constant) => words(constant).replace(/ id$/, ' ID');
const constantOptions = (constants) => constants.map((constant) => [constant, constantLabel(constant)]);

function aclSentence({ permission, principal, operation, resourceType, resourceName, patternType, host }) {
  return (
    `${words(permission)} ${principal} the operation ${words(operation)} on ${constantLabel(resourceType)} ` +
    `${patternType === 'PREFIXED' ? 'prefix ' : ''}${resourceName} from ${host === '*' ? 'any host' : host}`
  );
}

const COLUMNS = [
  { label: 'Principal', value: (acl) => acl.principal, cell: (acl) => h('strong.name', acl.principal) },
  {
    label: 'Permission',
    value: (acl) => acl.permission,
    cell: (acl) => badge(acl.permission === 'ALLOW' ? 'good' : 'bad', words(acl.permission)),
  },
  { label: 'Operation', value: (acl) => words(acl.operation) },
  { label: 'Resource type', value: (acl) => constantLabel(acl.resourceType) },
  {
    label: 'Resource',
    value: (acl) => acl.resourceName,
    cell: (acl) => [h('code.name', acl.resourceName), acl.patternType === 'PREFIXED' && [' ', tag('Prefix')]],
  },
  { label: 'Host', value: (acl) => (acl.host === '*' ? 'Any' : acl.host) },
  {
    cell: (acl) =>
      mayOnCluster('ALTER') &&
      iconButton(`Delete the ACL: ${aclSentence(acl)}`, 'trash', () => confirmDeletion(acl), writes()),
  },
];

export default function aclsPage() {
  const resource = poll('acls', {}, 5);
  return [
    pageHeader({
      title: 'ACLs',
      description: 'A Deny entry takes precedence over any Allow entry.',
      actions:
        resource.data?.enabled &&
        mayOnCluster('ALTER') &&
        button('Add ACL', openCreateAclDialog, writes({ symbol: 'plus', kind: 'primary' })),
    }),
    card(
      {},
      whenLoaded(resource, ({ enabled, acls }) =>
        table({
          label: 'ACLs',
          rows: acls,
          columns: COLUMNS,
          key: aclSentence,
          search: aclSentence,
          empty: enabled
            ? emptyState('shield', 'No ACLs', 'Add an ACL to grant a principal access to a resource.')
            : emptyState('shield', 'Authorization is off', [
                'Every client may perform every operation. To use ACLs, set ',
                h('code', 'authorizer.class.name'),
                ' on every node.',
              ]),
        }),
      ),
    ),
  ];
}

function openCreateAclDialog() {
  openForm({
    title: 'Add ACL',
    action: 'Add',
    fields: ({ resourceType = 'TOPIC', permission }) => [
      fieldRow(
        textField('Principal', 'principal', { required: true, placeholder: 'User:alice' }),
        textField('Host', 'host', { required: true, value: '*' }),
      ),
      fieldRow(
        selectField('Resource type', 'resourceType', constantOptions(Object.keys(OPERATIONS))),
        selectField('Operation', 'operation', constantOptions([...OPERATIONS[resourceType], 'ALL'])),
        selectField('Permission', 'permission', constantOptions(['ALLOW', 'DENY'])),
      ),
      resourceType !== 'CLUSTER' &&
        fieldRow(
          textField('Resource name', 'resourceName', { required: true, hint: '* matches every name.' }),
          selectField('Match', 'patternType', [
            ['LITERAL', 'The exact name'],
            ['PREFIXED', 'Names with this prefix'],
          ]),
        ),
      permission === 'DENY' && notice('warning', 'Matching clients lose their access immediately.'),
    ],
    submit: async (acl) => {
      await post('acls/create', { resourceName: CLUSTER_NAME, patternType: 'LITERAL', ...acl, confirm: acl.principal });
      return 'The ACL was added.';
    },
  });
}

function confirmDeletion(acl) {
  confirmAction({
    title: 'Delete ACL',
    text: `This entry will be deleted with immediate effect: ${aclSentence(acl)}.`,
    action: 'Delete ACL',
    submit: async () => {
      await post('acls/delete', { ...acl, confirm: acl.principal });
      return 'The ACL was deleted.';
    },
  });
}
