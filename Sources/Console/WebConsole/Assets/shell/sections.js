// The console's sections. The navigation, the router, the shortcuts and the search dialog all derive from this table.
//
// `list` and `detail` name the modules in ../pages for `#/ID` and `#/ID/NAME`. A module is loaded on first use, and its
// default export describes the page.

import { mayOnCluster } from '../core/api.js';

export const SECTIONS = [
  { id: 'cluster', label: 'Overview', symbol: 'cluster', shortcut: 'o', heading: 'Cluster', list: 'cluster/overview' },
  { id: 'brokers', label: 'Brokers', symbol: 'broker', shortcut: 'b', list: 'brokers/list', detail: 'brokers/detail' },
  { id: 'timeline', label: 'Timeline', symbol: 'clock', shortcut: 'e', list: 'cluster/timeline' },
  { id: 'doctor', label: 'Doctor', symbol: 'pulse', shortcut: 'd', list: 'cluster/doctor' },
  { id: 'reassignments', label: 'Reassignments', symbol: 'move', shortcut: 'r', list: 'reassignments' },
  { id: 'mirrors', label: 'Mirrors', symbol: 'copy', shortcut: 'm', list: 'mirrors' },
  {
    id: 'topics',
    label: 'Topics',
    symbol: 'topic',
    shortcut: 't',
    heading: 'Data',
    list: 'topics/list',
    detail: 'topics/detail',
  },
  { id: 'groups', label: 'Groups', symbol: 'group', shortcut: 'g', list: 'groups/list', detail: 'groups/detail' },
  { id: 'streams', label: 'Streams', symbol: 'streams', shortcut: 'p', list: 'groups/streams' },
  { id: 'transactions', label: 'Transactions', symbol: 'transaction', shortcut: 'x', list: 'transactions' },
  { id: 'schemas', label: 'Schemas', symbol: 'schema', shortcut: 's', list: 'schemas/list', detail: 'schemas/detail' },
  {
    id: 'connectors',
    label: 'Connectors',
    symbol: 'connector',
    shortcut: 'c',
    list: 'connect/list',
    detail: 'connect/detail',
  },
  { id: 'acls', label: 'ACLs', symbol: 'shield', shortcut: 'a', heading: 'Access', list: 'access/acls' },
  { id: 'users', label: 'Users', symbol: 'user', shortcut: 'u', list: 'access/users' },
  { id: 'quotas', label: 'Quotas', symbol: 'gauge', shortcut: 'q', list: 'access/quotas' },
];

/** The operation on the cluster without which a section has nothing to show. */
const REQUIRED_OPERATIONS = {
  doctor: 'DESCRIBE',
  reassignments: 'DESCRIBE',
  mirrors: 'DESCRIBE',
  connectors: 'DESCRIBE_CONFIGS',
  acls: 'DESCRIBE',
  users: 'DESCRIBE',
  quotas: 'DESCRIBE_CONFIGS',
};

/** Returns the sections that the user's ACLs allow. */
export const offeredSections = () =>
  SECTIONS.filter(({ id }) => !REQUIRED_OPERATIONS[id] || mayOnCluster(REQUIRED_OPERATIONS[id]));
