// The Records tab of a topic. The URL holds the position and the search terms.

import { apiURL } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { bytes, count, dateTime, plural } from '../../core/format.js';
import { param, setParams } from '../../core/router.js';
import { retain } from '../../core/view.js';
import { numberField, selectField, textField } from '../../ui/fields.js';
import { icon } from '../../ui/icons.js';
import { button, card } from '../../ui/layout.js';
import { bar, emptyState, loading, notice } from '../../ui/status.js';
import { openExport } from './export.js';
import { isSearch, RecordReader } from './reader.js';
import { recordTable } from './table.js';

const STARTS = [
  ['newest', 'Newest'],
  ['earliest', 'Earliest'],
  ['offset', 'Offset'],
  ['time', 'Time'],
];
const ISOLATION_LEVELS = [
  ['', 'All records'],
  ['read_committed', 'Committed only'],
];
const LIMITS = [50, 200, 500];
const DECODERS = [
  ['', 'Automatic'],
  ['raw', 'Text or bytes'],
  ['integer', 'Integer'],
  ['float', 'Float'],
  ['uuid', 'UUID'],
];
const PARAMETERS = [
  'partition',
  'offset',
  'time',
  'key',
  'header',
  'value',
  'filter',
  'isolation',
  'keyDecoder',
  'valueDecoder',
];

let generation = 0;

/** Makes the next render read the records again, even if the URL is unchanged. */
export function reloadRecords() {
  generation += 1;
}

export function recordBrowser(topic) {
  const query = {
    ...Object.fromEntries(PARAMETERS.map((name) => [name, param(name)])),
    topic: topic.name,
    from: param('from', 'newest'),
    limit: LIMITS.find((limit) => limit === Number(param('limit'))) ?? LIMITS[0],
  };
  const reader = retain(`${apiURL('records', query)} ${generation}`, () => {
    const created = new RecordReader(query);
    if (param('follow')) created.follow();
    else created.readMore();
    return created;
  });
  return card(
    {},
    queryForm(topic, query),
    statusBar(reader),
    reader.error && notice('bad', reader.error.message),
    reader.warnings.map((warning) => notice('warning', warning)),
    recordResults(reader),
  );
}

function queryForm(topic, query) {
  // Keep the selected start position outside the URL until the user submits the form.
  const draft = retain(`start ${query.from}`, () => ({ from: query.from }));
  const onsubmit = (event) => {
    event.preventDefault();
    const { from, offset, time, ...others } = Object.fromEntries(new FormData(event.target));
    reloadRecords();
    setParams({
      ...others,
      offset,
      time: time && new Date(time).getTime(),
      from: from === 'newest' ? null : from,
      follow: from === 'newest' && param('follow'),
      limit: Number(others.limit) === LIMITS[0] ? null : others.limit,
    });
  };
  const onchange = (event) => event.target.form.requestSubmit();
  const selectStart = (event) => {
    draft.from = event.target.value;
    if (draft.from === 'newest' || draft.from === 'earliest') onchange(event);
  };
  const partitions = [['', 'All'], ...topic.partitions.map(({ partition }) => partition)];
  const term = (label, name, placeholder) =>
    textField(label, name, { type: 'search', value: query[name], placeholder });
  return h(
    'form.record-query',
    { onsubmit },
    selectField('Start at', 'from', STARTS, { value: draft.from, onchange: selectStart }),
    draft.from === 'offset' && numberField('Offset', 'offset', { value: query.offset, required: true }),
    draft.from === 'time' &&
      textField('Local time', 'time', {
        type: 'datetime-local',
        step: 1,
        required: true,
        value: query.time && dateTime(Number(query.time)).replace(' ', 'T'),
      }),
    selectField('Partition', 'partition', partitions, { value: query.partition, onchange }),
    selectField('Transactions', 'isolation', ISOLATION_LEVELS, { value: query.isolation, onchange }),
    selectField('Show', 'limit', LIMITS, { value: String(query.limit), onchange }),
    selectField('Key decoder', 'keyDecoder', DECODERS, { value: query.keyDecoder, onchange }),
    selectField('Value decoder', 'valueDecoder', DECODERS, { value: query.valueDecoder, onchange }),
    h(
      'div.record-search',
      term('Key', 'key', 'contains…'),
      term('Header', 'header', 'name=value'),
      term('Value', 'value', 'contains…'),
      term('Fields', 'filter', 'value.total > 100 and key = ann'),
      h('button.button', icon('search'), 'Search'),
    ),
  );
}

function statusBar(reader) {
  const { query, activity, records, scanned, remaining } = reader;
  const isFollowing = activity === 'following';
  const toggleFollowing = () => {
    setParams({ follow: !isFollowing });
    if (isFollowing) reader.stop();
    else reader.follow();
  };
  const facts = [
    plural(records.length, 'record'),
    isSearch(query) && `searched ${count(scanned)} (${bytes(reader.scannedBytes)})`,
    !isFollowing && remaining > 0 && query.from !== 'newest' && `${count(remaining)} more in the topic`,
    isFollowing && reader.hasSkipped && 'skipping records to keep up with the topic',
  ];
  return h(
    'div.toolbar.record-status',
    isFollowing && h('span.live', 'Live'),
    h('span.muted', { role: isFollowing ? null : 'status' }, facts.filter(Boolean).join(' · ')),
    activity === 'reading' &&
      isSearch(query) && [
        bar(scanned, scanned + remaining),
        button('Cancel search', () => reader.stop(), { symbol: 'stop' }),
      ],
    h(
      'div.actions.end',
      button(isFollowing ? 'Pause' : 'Follow', toggleFollowing, { symbol: isFollowing ? 'pause' : 'play' }),
      button('Export', () => openExport(query), { symbol: 'download' }),
    ),
  );
}

function recordResults(reader) {
  const { query, activity, records } = reader;
  const isNewestFirst = query.from === 'newest' || activity === 'following';
  const canContinue = activity !== 'following' && !reader.isAtEnd && (!isNewestFirst || Boolean(reader.error));
  return [
    records.length > 0
      ? recordTable(query.topic, isNewestFirst ? records.toReversed() : records)
      : emptyResultsPlaceholder(reader),
    activity === 'idle' &&
      query.from === 'newest' &&
      isSearch(query) &&
      h(
        'div.record-more',
        h('span.muted', 'Only recent records were searched. '),
        button('Search the whole topic', () => setParams({ from: 'earliest' }), { symbol: 'search' }),
      ),
    canContinue &&
      h(
        'div.record-more',
        button(isSearch(query) ? 'Continue searching' : 'Load more', () => activity === 'idle' && reader.readMore(), {
          'aria-disabled': activity !== 'idle',
        }),
      ),
  ];
}

function emptyResultsPlaceholder({ activity, error, query, isAtEnd }) {
  if (error) return null;
  if (activity === 'reading') return loading();
  if (activity === 'following') return emptyState('pulse', 'Waiting for records', 'New records appear here.');
  if (!isSearch(query)) return emptyState('topic', 'No records', 'The topic has no records at this position.');
  return emptyState('search', isAtEnd ? 'No record matches' : 'No match so far', 'The search is case-sensitive.');
}
