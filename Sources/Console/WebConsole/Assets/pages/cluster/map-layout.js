// Positions one tile per replica inside each broker's card. All lengths are CSS pixels.

import { labelWidth } from './map-drawing.js';

/** The dimensions of the topic name column. `share` is the largest fraction of a card's width that it may grow to. */
const LABEL = { widthMin: 98, share: 0.5, gap: 8 };
const LABELLED = { size: 17, pitch: 20, topicGap: 4, rowsMax: 18 };
const DENSE = { pitchMin: 3, pitchMax: 16, height: 280 };

/**
 * Returns a map from broker ID to `{ width, height, size, tiles, labels }`. A tile is `{ partition, x, y }`.
 *
 * A small cluster has a labelled row per topic, and a partition has the same position in every card. In a large
 * cluster, each card holds only the broker's own replicas, and the tiles shrink to fit.
 */
export function layOut(topics, brokers, width) {
  if (topics.length > LABELLED.rowsMax) return denseLayouts(topics, brokers, width);
  const longest = Math.max(0, ...topics.map(({ name }) => Math.ceil(labelWidth(name)) + LABEL.gap));
  const preferred = Math.max(LABEL.widthMin, Math.min(longest, Math.floor(width * LABEL.share)));
  // If the preferred label width needs too many rows, try the minimum width before dropping the labels.
  for (const left of [preferred, LABEL.widthMin]) {
    const columns = Math.max(1, Math.floor((width - left + LABELLED.pitch - LABELLED.size) / LABELLED.pitch));
    const rows = topics.reduce((total, topic) => total + Math.ceil(topic.partitions.length / columns), 0);
    if (rows <= LABELLED.rowsMax) {
      const layout = layoutWithTopicLabels(topics, { columns, left, width });
      return new Map(brokers.map(({ id }) => [id, layout]));
    }
  }
  return denseLayouts(topics, brokers, width);
}

function layoutWithTopicLabels(topics, { columns, left, width }) {
  const { size, pitch, topicGap } = LABELLED;
  const layout = { width, size, tiles: [], labels: [], height: 0 };
  for (const { name, partitions } of topics) {
    layout.labels.push({ text: name, y: layout.height, width: left - LABEL.gap });
    layout.tiles.push(...tileGrid(partitions, { columns, pitch, left, top: layout.height }));
    layout.height += Math.ceil(partitions.length / columns) * pitch + topicGap;
  }
  return layout;
}

function denseLayouts(topics, brokers, width) {
  const hosted = new Map(brokers.map(({ id }) => [id, []]));
  for (const partition of topics.flatMap(({ partitions }) => partitions)) {
    for (const id of partition.replicas) hosted.get(id)?.push(partition);
  }
  const most = Math.max(1, ...[...hosted.values()].map((partitions) => partitions.length));
  const fitting = Math.floor(Math.sqrt((width * DENSE.height) / most));
  const pitch = Math.min(DENSE.pitchMax, Math.max(DENSE.pitchMin, fitting));
  const columns = Math.max(1, Math.floor(width / pitch));
  const shared = { width, height: Math.ceil(most / columns) * pitch, size: pitch - (pitch > 9 ? 2 : 1), labels: [] };
  return new Map(
    [...hosted].map(([id, partitions]) => [
      id,
      { ...shared, tiles: tileGrid(partitions, { columns, pitch, left: 0, top: 0 }) },
    ]),
  );
}

function tileGrid(partitions, { columns, pitch, left, top }) {
  return partitions.map((partition, index) => ({
    partition,
    x: left + (index % columns) * pitch,
    y: top + Math.floor(index / columns) * pitch,
  }));
}

/** Returns the tile at a point, counting the gap after a tile as part of it. */
export function tileAt({ tiles, size }, x, y) {
  return tiles.findLast((tile) => x >= tile.x && y >= tile.y && x < tile.x + size + 3 && y < tile.y + size + 3);
}

/** Returns the tile that an arrow key selects, starting from `tile`. */
export function neighbour({ tiles }, tile, key) {
  const index = tiles.indexOf(tile);
  if (index < 0 || key === 'Home') return tiles[0];
  if (key === 'End') return tiles.at(-1);
  if (key === 'ArrowLeft') return tiles[index - 1] ?? tile;
  if (key === 'ArrowRight') return tiles[index + 1] ?? tile;
  const rowY = key === 'ArrowUp' ? tiles.findLast(({ y }) => y < tile.y)?.y : tiles.find(({ y }) => y > tile.y)?.y;
  return tiles.findLast(({ x, y }) => y === rowY && x <= tile.x) ?? tile;
}
