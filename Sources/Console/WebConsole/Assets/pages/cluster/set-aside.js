// The warnings and badges for committed records that are missing, corrupt or lost, or that brokers have set aside.

import { h } from '../../core/dom.js';
import { poll } from '../../core/resource.js';
import { badge, notice } from '../../ui/status.js';

/** The badge for each check, with the most serious check first. */
const BADGES = [
  ['missing-records', 'bad', 'Records missing'],
  ['corrupt-records', 'bad', 'Records corrupt'],
  ['lost-records', 'bad', 'Records lost'],
  ['set-aside', 'warning', 'Records set aside'],
];

const report = () => poll('set-aside', {}, 5).data;

const warnings = () => (report()?.findings ?? []).filter(({ severity }) => severity !== 'note');

export const hasSetAsideRecords = () => warnings().length > 0;

/**
 * Returns the badge for the missing, corrupt, lost or set-aside records of a topic, or of one partition if `index` is given.
 * Returns undefined if no broker lists such records.
 */
export function recordLossBadge(name, index) {
  const checks = (report()?.partitions ?? [])
    .filter(({ topic, partition }) => topic === name && (index === undefined || partition === index))
    .map(({ check }) => check);
  const found = BADGES.find(([check]) => checks.includes(check));
  return found && badge(found[1], found[2]);
}

/** True if a broker has more missing, lost or set-aside records than it lists, so that any topic may be affected. */
export const hasUnlistedRecordLoss = () => report()?.hasUnlistedPartitions === true;

export function setAsideNotices() {
  return warnings().map(({ problem, evidence, remedy }) =>
    notice('warning', h('strong', problem), ` ${evidence}. To recover the records, ${remedy}.`),
  );
}
