// The warnings on the overview page about committed records that brokers have removed from their logs and set aside.

import { h } from '../../core/dom.js';
import { poll } from '../../core/resource.js';
import { notice } from '../../ui/status.js';

const warnings = () => (poll('set-aside', {}, 5).data?.findings ?? []).filter(({ severity }) => severity !== 'note');

export const hasSetAsideRecords = () => warnings().length > 0;

export function setAsideNotices() {
  return warnings().map(({ problem, evidence, remedy }) =>
    notice('warning', h('strong', problem), ` ${evidence}. To recover the records, ${remedy}.`),
  );
}
