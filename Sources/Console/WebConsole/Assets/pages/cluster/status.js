// The verdict and the problems of `martlet status`. The server judges the cluster, and the pages only show the result.

import { h } from '../../core/dom.js';
import { isOutOfDate } from '../../core/health.js';
import { poll } from '../../core/resource.js';
import { badge, notice } from '../../ui/status.js';

const VERDICTS = {
  healthy: ['good', 'Healthy'],
  unverified: ['neutral', 'Health not verified'],
  degraded: ['warning', 'Degraded'],
  unavailable: ['bad', 'Unavailable'],
};

/** The number of problems that the overview shows. The Doctor page shows all of them. */
const NOTICES_MAX = 3;

/** The badge for each check of records, with the most serious check first. */
const BADGES = [
  ['missing-records', 'bad', 'Records missing'],
  ['corrupt-records', 'bad', 'Records corrupt'],
  ['lost-records', 'bad', 'Records lost'],
  ['set-aside', 'warning', 'Records set aside'],
];

const status = () => poll('status', {}, 2);

const report = () => status().data;

/** Returns the badge for the cluster's verdict. A verdict that may be outdated is never shown as healthy. */
export function verdictBadge(hasPageError) {
  const { data, error } = status();
  const isUnknown = !data || error || hasPageError || (data.health === 'healthy' && isOutOfDate());
  return isUnknown ? badge('neutral', 'Health unknown') : badge(...VERDICTS[data.health]);
}

/**
 * Returns the badge for the missing, corrupt, lost or set-aside records of a topic, or of one partition if `index` is given.
 * Returns undefined if no broker lists such records.
 */
export function recordLossBadge(name, index) {
  const checks = (report()?.recordLosses ?? [])
    .filter(({ topic, partition }) => topic === name && (index === undefined || partition === index))
    .map(({ check }) => check);
  const found = BADGES.find(([check]) => checks.includes(check));
  return found && badge(found[1], found[2]);
}

/** True if a broker has more missing, lost or set-aside records than it lists, so that any topic may be affected. */
export const hasUnlistedRecordLoss = () => report()?.hasUnlistedRecordLosses === true;

/** Returns the problem, the evidence and the first remedy of a finding. */
export function findingText({ problem, evidence, remedies }) {
  return [h('strong', problem), ` ${evidence}. `, remedyText(remedies[0])];
}

const problemNotice = (finding) => notice('warning', findingText(finding));

export const problemNotices = () => (report()?.problems ?? []).slice(0, NOTICES_MAX).map(problemNotice);

export function recordLossNotices() {
  const isRecordLoss = (finding) => BADGES.some(([check]) => check === finding.check);
  return (report()?.problems ?? []).filter(isRecordLoss).map(problemNotice);
}

/** Returns one remedy of a finding. A remedy that discards data starts with a warning. */
export function remedyText({ action, command, loss }) {
  return [
    loss && h('strong', `Data loss, discards ${loss}: `),
    action[0].toUpperCase() + action.slice(1),
    command ? [': ', h('code', command)] : '.',
  ];
}
