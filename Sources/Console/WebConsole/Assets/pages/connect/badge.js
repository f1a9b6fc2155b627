// The state of a connector, as the list and the connector's page show it.

import { plural } from '../../core/format.js';
import { badge, stateBadge } from '../../ui/status.js';

/** A connector is RUNNING even if all its tasks have failed, so the problems of its tasks replace that state. */
export function connectorBadge({ state, tasks, warnings }) {
  const tasksThat = (matches) => tasks.filter(matches).length;
  const failed = tasksThat((task) => task.state === 'FAILED');
  const retrying = tasksThat((task) => task.retrying);
  const warned = tasksThat((task) => task.warnings.length > 0);
  if (state !== 'RUNNING') return stateBadge(state);
  if (failed > 0) return badge('bad', `${plural(failed, 'task')} failed`);
  if (retrying > 0) return badge('warning', `${plural(retrying, 'task')} retrying`);
  return warned + warnings.length > 0 ? badge('warning', 'Running with warnings') : stateBadge(state);
}
