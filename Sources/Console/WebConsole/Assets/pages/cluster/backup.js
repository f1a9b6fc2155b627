// Shows the state of the continuous backup on the start page, if the console knows the address of the backup process.

import { count, duration } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { statisticsRow } from '../../ui/layout.js';
import { notice } from '../../ui/status.js';

/** The time by which a restore point may be late before the console warns. */
const LATENESS_MAX_MS = 60_000;

export function backupStatus() {
  const { data, error } = poll('backup', {}, 5);
  if (error?.code === 'unavailable') return notice('warning', `The backup cannot be shown. ${error.message}`);
  if (error || !data?.backup) return null;
  const { location, newestPoint, ageMs, intervalMs, partitions, problem, omissions } = data.backup;
  const isLate = ageMs > intervalMs + LATENESS_MAX_MS;
  return [
    statisticsRow([
      {
        label: 'Newest restore point',
        value: newestPoint === null ? 'None yet' : `${duration(ageMs)} ago`,
        note: location,
        tone: isLate && 'warning',
      },
      { label: 'Partitions in the backup', value: count(partitions) },
    ]),
    isLate && problem && notice('warning', `The backup is delayed. ${problem}`),
    omissions.map((omission) => notice('info', omission)),
  ];
}
