// Line icons on a grid of 24 by 24. The icons are decorative: the control that contains an icon provides the label.

import { h } from '../core/dom.js';

const circlePath = (x, y, radius) =>
  `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0` + `a${radius} ${radius} 0 1 0 ${-2 * radius} 0`;
const RING = circlePath(12, 12, 9);

const PATHS = {
  cluster: `${circlePath(12, 5, 2.5)}${circlePath(5, 18, 2.5)}${circlePath(19, 18, 2.5)}M10.7 7.5l-4.4 8m7-8 4.4 8M8 18h8`,
  broker: 'M4 4h16v7H4zM4 13h16v7H4zM8 7.5h.01M8 16.5h.01',
  topic: 'm12 3 9 5-9 5-9-5zM3 12.5l9 5 9-5M3 16.5l9 5 9-5',
  group: `${circlePath(9, 8, 3.5)}M2.5 20a6.5 6.5 0 0 1 13 0M16 4.7a3.5 3.5 0 0 1 0 6.6M18.5 14.5a6.5 6.5 0 0 1 3 5.5`,
  streams: `${circlePath(5, 12, 2)}${circlePath(19, 5, 2)}${circlePath(19, 19, 2)}M7 12c6 0 4-7 10-7M7 12c6 0 4 7 10 7`,
  schema: 'M9 4C6 4 8 12 4 12c4 0 2 8 5 8M15 4c3 0 1 8 5 8-4 0-2 8-5 8',
  connector: 'M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3',
  transaction: 'M4 8h15m-4-4 4 4-4 4M20 16H5m4-4-4 4 4 4',
  move: 'M3 12h12m-4-4 4 4-4 4M20 5v14',
  shield: 'M12 3l8 3v6c0 4.5-3.5 7.5-8 9-4.5-1.5-8-4.5-8-9V6z',
  user: `${circlePath(12, 8, 4)}M4.5 21a7.5 7.5 0 0 1 15 0`,
  gauge: 'M5 19a9 9 0 1 1 14 0M12 14l4-5',
  pulse: 'M3 12h4l3-8 4 16 3-8h4',
  clock: `${RING}M12 7v5l3 2`,
  crown: 'M5 18 3 7l5.5 4L12 5l3.5 6L21 7l-2 11z',
  sync: 'M20 11a8 8 0 0 0-14.5-3.5M5 3v5h5M4 13a8 8 0 0 0 14.5 3.5M19 21v-5h-5',
  good: `${RING}m5 .5 3 3 5-6`,
  warning: 'M12 3.5 22 20H2zM12 10v4m0 3h.01',
  bad: `${RING}M9 9l6 6m0-6-6 6`,
  info: `${RING}M12 11v5m0-8h.01`,
  neutral: `${RING}M8.5 12h7`,
  search: `${circlePath(11, 11, 7)}M16 16l5 5`,
  plus: 'M12 5v14M5 12h14',
  close: 'M6 6l12 12M18 6 6 18',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13',
  edit: 'M4 20l1-4L16 5l3 3L8 19z',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
  link: 'M10 14l4-4M11 7l2-2a4.2 4.2 0 0 1 6 6l-2 2M13 17l-2 2a4.2 4.2 0 0 1-6-6l2-2',
  download: 'M12 4v11m-4-4 4 4 4-4M5 20h14',
  play: 'M7 5v14l12-7z',
  pause: 'M8 5v14M16 5v14',
  stop: 'M6 6h12v12H6z',
  lock: 'M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4',
  logout: 'M10 4H5v16h5M10 12h11m-4-4 4 4-4 4',
  sun: `${circlePath(12, 12, 4)}M12 2v2m0 16v2M2 12h2m16 0h2M5 5l1.5 1.5m11 11L19 19M5 19l1.5-1.5m11-11L19 5`,
  moon: 'M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5z',
  keyboard: 'M3 6h18v12H3zM7 10h.01M12 10h.01M17 10h.01M8 14.5h8',
  left: 'm15 6-6 6 6 6',
  right: 'm9 6 6 6-6 6',
  up: 'm6 15 6-6 6 6',
  down: 'm6 9 6 6 6-6',
};

export function icon(name) {
  return h('svg.icon', { viewBox: '0 0 24 24', 'aria-hidden': true }, h('path', { d: PATHS[name] }));
}
