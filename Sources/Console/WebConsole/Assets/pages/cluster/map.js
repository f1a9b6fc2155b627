// The partition map: one card per broker, with one tile per replica.

import { h } from '../../core/dom.js';
import { compact, count, sum } from '../../core/format.js';
import { href, navigate, param, setParams } from '../../core/router.js';
import { currentTheme } from '../../core/theme.js';
import { memoize, redraw, retain } from '../../core/view.js';
import { checkbox, searchBox } from '../../ui/fields.js';
import { card } from '../../ui/layout.js';
import { bar } from '../../ui/status.js';
import { brokerAddress, brokerBadges } from '../brokers/badges.js';
import { isInternal } from '../topics/replicas.js';
import { drawMap, drawSample, REPLICA_STYLES } from './map-drawing.js';
import { layOut, neighbour, tileAt } from './map-layout.js';
import { movePaths, overlay, tooltip } from './map-overlay.js';
import { isUnavailable, replicaState } from './model.js';

const NAVIGATION_KEYS = ['ArrowLeft', 'ArrowRight', 'ArrowUp', 'ArrowDown', 'Home', 'End'];

/** Creates the state of the map. `cursor` is the `{ brokerID, name }` of the selected replica. */
function createMapState() {
  const state = { width: 0, canvases: new Map(), cursor: null };
  // All cards have the same width. Defer the redraw, because it changes the height of the observed cards.
  state.observer = new ResizeObserver(([entry]) =>
    requestAnimationFrame(() => {
      state.width = Math.floor(entry.contentRect.width);
      redraw();
    }),
  );
  state.dispose = () => state.observer.disconnect();
  return state;
}

/** Returns the partition map. `lags` holds the replicas outside the ISR, from `GET /api/catch-up`. */
export function partitionMap(cluster, lags) {
  const state = retain('partition map', createMapState);
  const [filter, showsInternal] = [param('topic'), param('internal') === 'true'];
  const topics = memoize('mapped topics', [cluster.topics, filter, showsInternal], () =>
    cluster.topics.filter((topic) => (showsInternal || !isInternal(topic)) && topic.name.includes(filter.trim())),
  );
  const layouts = memoize('layouts', [topics, state.width, cluster.brokers.map(({ id }) => id).join()], () =>
    layOut(state.width > 0 ? topics : [], cluster.brokers, state.width),
  );
  const map = { layouts, canvases: state.canvases };
  const paths = memoize('paths', [layouts, cluster.moves], () =>
    cluster.moves.size > 0 ? movePaths(map, cluster.moves) : [],
  );
  const selected = selectedTile(state, layouts.get(state.cursor?.brokerID))?.partition;
  const actions = [
    checkbox('Internal topics', showsInternal, (internal) => setParams({ internal })),
    searchBox('Filter topics', filter, (topic) => setParams({ topic })),
  ];
  return card(
    { title: 'Partition map', actions },
    h(
      'div.map',
      cluster.brokers.map((broker) => brokerCard(cluster, broker, lags, replicaTiles(state, cluster, broker, layouts))),
      overlay(map, paths, selected),
      tooltip(map, state.cursor?.brokerID, selected, lags),
    ),
    topics.length > 0
      ? mapLegend()
      : h(
          'p.map-legend',
          filter
            ? 'No topic matches the filter.'
            : [
                'The cluster has no topics yet. ',
                h('a', { href: href(['topics']) }, 'Create one'),
                ' to see its replicas here.',
              ],
        ),
  );
}

function selectedTile(state, layout) {
  return state.cursor && layout?.tiles.find(({ partition }) => partition.name === state.cursor.name);
}

function brokerCard(cluster, broker, lags, canvas) {
  const isDown = isUnavailable(broker);
  const inSync = isDown ? 0 : broker.replicas - broker.outOfSync;
  const lag = sum(
    lags.filter((replica) => replica.broker === broker.id),
    (replica) => replica.lag,
  );
  return h(
    'article.broker',
    { key: broker.id, class: isDown && 'is-down', 'aria-label': `Broker ${broker.id}` },
    h(
      'header',
      h('h3', h('a', { href: href(['brokers', broker.id]) }, `Broker ${broker.id}`)),
      brokerBadges(cluster, broker),
    ),
    h('p.muted.broker-address', brokerAddress(broker), lag > 0 && ` · ${compact(lag)} records behind`),
    h(
      'div.broker-counts',
      h('span', h('strong', count(broker.leaders)), broker.leaders === 1 ? ' leader' : ' leaders'),
      h(
        'span.with-bar',
        h('span', h('strong', count(inSync)), ` of ${count(broker.replicas)} in sync`),
        bar(inSync, broker.replicas, inSync < broker.replicas ? 'warning' : 'good'),
      ),
    ),
    canvas,
  );
}

function replicaTiles(state, cluster, broker, layouts) {
  const layout = layouts.get(broker.id);
  const select = (tile) => {
    state.cursor = tile ? { brokerID: broker.id, name: tile.partition.name } : null;
  };
  const open = (tile) => tile && navigate(['topics', tile.partition.topic]);
  // The canvas is redrawn only when one of these inputs changes.
  const inputs = [layout, cluster.moves, broker.state, currentTheme(), devicePixelRatio];
  const drawing = memoize(`drawing ${broker.id}`, inputs, () => ({ isDone: false }));
  return h('canvas.tiles', {
    tabindex: 0,
    role: 'application',
    class: state.cursor?.brokerID === broker.id && 'has-selection',
    'aria-label': `Replicas on broker ${broker.id}. The arrow keys select a partition, and Enter opens its topic.`,
    mounted: (canvas) => {
      // The overview has two URLs. Switching between them creates a new canvas but keeps this state, so the map must be
      // drawn again.
      drawing.isDone = false;
      state.canvases.set(broker.id, canvas);
      state.observer.observe(canvas);
      return () => {
        state.canvases.delete(broker.id);
        state.observer.unobserve(canvas);
      };
    },
    updated: (canvas) => {
      if (!drawing.isDone) drawMap(canvas, layout, (partition) => replicaState(partition, broker, cluster.moves));
      drawing.isDone = true;
    },
    onpointermove: (event) => select(tileAt(layout, event.offsetX, event.offsetY)),
    onpointerleave: () => select(null),
    onclick: (event) => open(tileAt(layout, event.offsetX, event.offsetY)),
    onblur: () => select(null),
    onkeydown: (event) => {
      if (event.key === 'Enter') open(selectedTile(state, layout));
      if (event.key === 'Escape') select(null);
      if (!NAVIGATION_KEYS.includes(event.key) || event.altKey || event.metaKey) return;
      event.preventDefault();
      select(neighbour(layout, selectedTile(state, layout), event.key));
    },
  });
}

function mapLegend() {
  return h(
    'ul.map-legend',
    { key: currentTheme(), 'aria-label': 'Legend' },
    Object.values(REPLICA_STYLES).map((style) =>
      h('li', h('canvas', { 'aria-hidden': true, mounted: (canvas) => drawSample(canvas, style) }), style.label),
    ),
  );
}
