// The remote size, the upload lag and the errors of a tiered topic, for the topic's page.

import { h } from '../../core/dom.js';
import { bytes, sum } from '../../core/format.js';
import { notice } from '../../ui/status.js';
import { numberColumn } from '../../ui/table.js';

const FIGURES = [
  ['Remote size', 'remoteSize'],
  ['Upload lag', 'uploadLagBytes'],
];

const PROBLEMS = {
  upload: 'Segments cannot be uploaded.',
  read: 'The latest read of a remote segment failed.',
  delete: 'Remote segments cannot be deleted.',
  lead: 'The leader cannot start, because its log may end below the remote segments.',
  restore: 'The leader cannot restore its lost producer snapshots.',
  configure: 'The leader can neither read nor upload remote segments.',
  follow: 'A follower cannot start its log at the end of a remote segment.',
  enable: 'Tiered storage is not enabled for this topic, so no segments are uploaded.',
};

export const isTiered = (partitions) => partitions.some(({ remoteLog }) => remoteLog);

const total = (partitions, name) => sum(partitions, ({ remoteLog }) => remoteLog?.[name]);

export const remoteStatistics = (partitions) =>
  isTiered(partitions) ? FIGURES.map(([label, name]) => ({ label, value: bytes(total(partitions, name)) })) : [];

export const remoteColumns = (partitions) =>
  isTiered(partitions)
    ? FIGURES.map(([label, name]) => numberColumn(label, (row) => row.remoteLog?.[name], bytes))
    : [];

/** Returns one notice for each kind of operation that has failed, with the error of the first affected partition. */
export function remoteErrorNotices(partitions) {
  const errors = partitions.flatMap(({ partition, remoteLog }) =>
    (remoteLog?.errors ?? []).map((error) => ({ ...error, partition })),
  );
  return Object.entries(PROBLEMS).map(([operation, problem]) => {
    const error = errors.find((each) => each.operation === operation);
    return error && notice('warning', h('strong', problem), ` Partition ${error.partition}: ${error.message}`);
  });
}
