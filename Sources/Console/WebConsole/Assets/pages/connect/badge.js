// The badge that shows a connector's state in the connector list and on the connector's page.

import { plural } from '../../core/format.js';
import { badge, stateBadge } from '../../ui/status.js';

/** Returns a connector's badge. Task problems take precedence, because Connect reports RUNNING even if tasks fail. */
export function connectorBadge({ state, tasks, warnings }) {
  const tasksThat = (matches) => tasks.filter(matches).length;
  const failed = tasksThat((task) => task.state === 'FAILED');
  const restarting = tasksThat((task) => task.state === 'RESTARTING');
  const retrying = tasksThat((task) => task.retrying);
  const warned = tasksThat((task) => task.warnings.length > 0);
  if (state !== 'RUNNING') return stateBadge(state);
  if (failed > 0) return badge('bad', `${plural(failed, 'task')} failed`);
  if (restarting > 0) return badge('warning', `${plural(restarting, 'task')} restarting`);
  if (retrying > 0) return badge('warning', `${plural(retrying, 'task')} retrying`);
  return warned + warnings.length > 0 ? badge('warning', 'Running with warnings') : stateBadge(state);
}
