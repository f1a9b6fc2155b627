// Draws the replica tiles on a canvas, because rendering 30,000 tiles as HTML elements would take seconds.

import { token } from '../../core/theme.js';

/** The size in pixels below which a tile is drawn as a plain square. */
const SHAPE_SIZE_MIN = 7;

/** The style of each replica state. The styles differ in shape or brightness as well as in hue. */
export const REPLICA_STYLES = {
  leader: { label: 'Leader', fill: 'accent-fill', ink: 'on-fill' },
  elected: { label: 'New leader', fill: 'elected', ink: 'on-fill', isRound: true },
  follower: { label: 'In sync', fill: 'follower', ink: 'follower-text' },
  behind: { label: 'Catching up', fill: 'warning-soft', ink: 'warning', mark: drawArrow, small: 'warning-fill' },
  down: { label: 'Broker down', fill: 'bad-soft', ink: 'bad', mark: drawCross, small: 'border-strong' },
  offline: { label: 'No leader', fill: 'bad-fill', ink: 'on-fill', mark: drawBar },
};

const labelFont = () => `12px ${token('sans')}`;
const ruler = document.createElement('canvas').getContext('2d');

/** Returns the width that a topic name needs if it is not shortened. */
export function labelWidth(text) {
  ruler.font = labelFont();
  return ruler.measureText(text).width;
}

/** Draws a layout of map-layout.js. `stateOf(partition)` returns a key of `REPLICA_STYLES`, or `absent`. */
export function drawMap(canvas, layout, stateOf) {
  const context = prepareCanvas(canvas, layout.width, layout.height);
  context.font = labelFont();
  for (const label of layout.labels) drawLabel(context, label, layout.size);
  context.font = `600 9.5px ${token('sans')}`;
  context.textAlign = 'center';
  const isNumbered = layout.labels.length > 0;
  for (const { partition, x, y } of layout.tiles) {
    const number = isNumbered ? partition.index : '';
    drawTile(context, REPLICA_STYLES[stateOf(partition)], { x, y, size: layout.size, number });
  }
}

export function drawSample(canvas, style) {
  drawTile(prepareCanvas(canvas, 14, 14), style, { x: 0, y: 0, size: 14, number: '' });
}

/** Clears the canvas and sets its resolution to match the device's pixel ratio. */
function prepareCanvas(canvas, width, height) {
  canvas.width = Math.round(width * devicePixelRatio);
  canvas.height = Math.round(height * devicePixelRatio);
  canvas.style.height = `${height}px`;
  const context = canvas.getContext('2d');
  context.scale(devicePixelRatio, devicePixelRatio);
  return Object.assign(context, { textBaseline: 'middle', lineWidth: 1.4, lineCap: 'round', lineJoin: 'round' });
}

/** Draws a topic name. The label has a background, because the paths of moving leaders pass below it. */
function drawLabel(context, { text, y, width }, height) {
  let shown = text;
  // Shorten a long name in the middle, because related topics often share a prefix.
  for (let length = Math.floor(text.length / 2); length > 1 && context.measureText(shown).width > width; length -= 1) {
    if (text.length > 2 * length) shown = `${text.slice(0, length)}…${text.slice(-length)}`;
  }
  context.fillStyle = token('surface-muted');
  context.fillRect(0, y + 2, context.measureText(shown).width + 2, height - 3);
  context.fillStyle = token('text-muted');
  context.fillText(shown, 0, y + height / 2 + 0.5, width);
}

function drawTile(context, style, { x, y, size, number }) {
  const [middleX, middleY] = [x + size / 2, y + size / 2];
  if (!style) {
    context.fillStyle = token('border-strong');
    context.fillRect(middleX - 1, middleY - 1, 2, 2);
    return;
  }
  if (size < SHAPE_SIZE_MIN) {
    context.fillStyle = token(style.small ?? style.fill);
    context.fillRect(x, y, size, size);
    return;
  }
  context.fillStyle = token(style.fill);
  context.beginPath();
  context.roundRect(x, y, size, size, style.isRound ? size / 2 : size / 4.5);
  context.fill();
  context.fillStyle = context.strokeStyle = token(style.ink);
  if (style.mark) {
    context.beginPath();
    style.mark(context, middleX, middleY, size / 5.5);
    context.stroke();
  } else if (number !== '') {
    context.fillText(number, middleX, middleY + 0.5, size - 2);
  }
}

function drawCross(context, x, y, radius) {
  context.moveTo(x - radius, y - radius);
  context.lineTo(x + radius, y + radius);
  context.moveTo(x + radius, y - radius);
  context.lineTo(x - radius, y + radius);
}

function drawArrow(context, x, y, radius) {
  context.moveTo(x - radius, y);
  context.lineTo(x, y - 1.2 * radius);
  context.lineTo(x + radius, y);
  context.moveTo(x, y - radius);
  context.lineTo(x, y + 1.3 * radius);
}

function drawBar(context, x, y, radius) {
  context.moveTo(x - 1.2 * radius, y);
  context.lineTo(x + 1.2 * radius, y);
}
