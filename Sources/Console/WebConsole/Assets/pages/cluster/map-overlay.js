// The overlay of the partition map, which shows leader moves and the partition under the cursor.

import { h } from '../../core/dom.js';
import { count } from '../../core/format.js';
import { properties } from '../../ui/layout.js';
import { replicaList } from '../topics/replicas.js';

/** The maximum number of leader moves to draw. If more leaders have moved, an evenly spaced sample is drawn. */
const PATHS_MAX = 36;

/** Returns the centre of a replica's tile relative to the map, or undefined if the map does not show the replica. */
function tileCentre({ layouts, canvases }, brokerID, name) {
  const [layout, canvas] = [layouts.get(brokerID), canvases.get(brokerID)];
  const tile = canvas && layout?.tiles.find(({ partition }) => partition.name === name);
  return tile && { x: canvas.offsetLeft + tile.x + layout.size / 2, y: canvas.offsetTop + tile.y + layout.size / 2 };
}

/** Returns the animated paths of the leader moves. `map` holds the `layouts` and the `canvases` by broker ID. */
export function movePaths(map, moves) {
  const shown = new Set([...map.layouts.values()].flatMap(({ tiles }) => tiles.map((tile) => tile.partition.name)));
  const visible = [...moves].filter(([name]) => shown.has(name));
  const stride = Math.ceil(visible.length / PATHS_MAX);
  return visible
    .filter((_, index) => index % stride === 0)
    .map(([name, move]) => {
      const [from, to] = [tileCentre(map, move.from, name), tileCentre(map, move.to, name)];
      if (!from || !to) return null;
      const rise = Math.min(60, Math.abs(to.x - from.x) / 8);
      const d = `M${from.x} ${from.y}Q${(from.x + to.x) / 2} ${Math.min(from.y, to.y) - rise} ${to.x} ${to.y}`;
      return { key: `${name} ${move.time}`, d };
    })
    .filter(Boolean);
}

/** The paths of leader moves pass below the tiles. The outlines of the selected replicas lie above the tiles. */
export function overlay(map, paths, selected) {
  const outlines = selected?.replicas.map((id) => {
    const point = tileCentre(map, id, selected.name);
    const size = point && map.layouts.get(id).size + 5;
    return point && h('rect', { x: point.x - size / 2, y: point.y - size / 2, width: size, height: size, rx: 5 });
  });
  return [
    h(
      'svg.map-overlay',
      { 'aria-hidden': true },
      paths.map(({ key, d }) =>
        h('g.move', { key }, h('path.trail', { d, pathLength: 1 }), h('path.head', { d, pathLength: 1 })),
      ),
    ),
    h('svg.map-overlay.outlines', { 'aria-hidden': true }, outlines),
  ];
}

/** Describes the selected partition. Screen readers announce it when the arrow keys change the selection. */
export function tooltip(map, brokerID, partition, lags) {
  const point = partition && tileCentre(map, brokerID, partition.name);
  const place = (element) => {
    const leftMax = element.offsetParent.offsetWidth - element.offsetWidth;
    element.style.left = `${Math.max(0, Math.min(point.x - element.offsetWidth / 2, leftMax))}px`;
    element.style.top = `${point.y + 16}px`;
  };
  return h(
    'div.map-announcer',
    { 'aria-live': 'polite', 'aria-atomic': true },
    point &&
      h(
        'div.map-tooltip',
        { updated: place },
        h('strong.name', partition.name),
        properties([
          ['Leader', partition.leader < 0 ? 'None' : `Broker ${partition.leader}, epoch ${partition.epoch}`],
          ['Replicas', replicaList(partition)],
          ...lags
            .filter(({ topic, partition: index }) => topic === partition.topic && index === partition.index)
            .map(({ broker, lag }) => lag !== null && [`Broker ${broker}`, `${count(lag)} records behind`]),
        ]),
      ),
  );
}
