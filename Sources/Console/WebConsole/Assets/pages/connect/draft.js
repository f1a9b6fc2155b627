// A connector's configuration while the user edits it, as a form or as JSON.

/** The text that the server puts in place of a secret. */
const MASK = '[hidden]';

export class Draft {
  /** The names of the settings that have had a value or an error. The form keeps showing these settings. */
  used = new Set();
  /** The names of the settings whose value has had a line break. */
  multiline = new Set();
  /** The validation messages by the name of their setting. */
  errors = new Map();
  /** The text of the JSON view, or null while the form is shown. */
  json = null;
  syntaxError = null;
  filter = '';
  showsAll = false;

  constructor(cluster, connector) {
    this.cluster = cluster;
    this.isNew = !connector;
    this.name = connector?.name;
    this.original = new Map(Object.entries(connector?.config ?? {}));
    this.#replace(this.original);
  }

  #replace(values) {
    this.values = new Map(values);
    for (const [name, value] of this.values) if (value.includes('\n')) this.multiline.add(name);
    if (this.json === null) for (const name of this.values.keys()) this.used.add(name);
  }

  isHidden = (name) => this.original.get(name) === MASK;

  error = (name) =>
    this.errors
      .get(name)
      ?.map(({ message }) => message)
      .join(' ');

  /** Changes the value of a setting, or removes the setting if the value is empty. */
  set(name, value) {
    if (value === '') this.values.delete(name);
    else this.values.set(name, value);
    this.used.add(name);
    this.errors.delete(name);
  }

  setErrors(errors) {
    this.errors = Map.groupBy(errors, ({ name }) => name);
    for (const name of this.errors.keys()) this.used.add(name);
  }

  /** Switches between the form and the JSON view. The JSON view stays open if its text is invalid. */
  showJSON(isJSON) {
    if (this.syntaxError) return;
    this.json = isJSON ? JSON.stringify(Object.fromEntries(this.values), null, 2) : null;
    this.#replace(this.values);
  }

  setJSON(text) {
    this.json = text;
    try {
      this.#replace(parseSettings(text));
      this.syntaxError = null;
    } catch (error) {
      this.syntaxError = error.message;
    }
  }

  /** The body of `POST /api/connectors/validate`. `config` holds the changed settings. A removed setting is null. */
  request() {
    const changed = [...new Set([...this.original.keys(), ...this.values.keys()])].filter(
      (name) => this.values.get(name) !== this.original.get(name),
    );
    return {
      cluster: this.cluster || null,
      name: this.name ?? this.values.get('name')?.trim(),
      action: this.isNew ? 'create' : 'configure',
      config: Object.fromEntries(
        changed.filter((name) => !(this.isNew && name === 'name')).map((name) => [name, this.values.get(name) ?? null]),
      ),
    };
  }
}

const isObject = (value) => value !== null && typeof value === 'object' && !Array.isArray(value);

function parseSettings(text) {
  // Numbers are kept as their source text, because JavaScript rounds large numbers.
  const parsed = JSON.parse(text, (_, value, context) => (typeof value === 'number' && context?.source) || value);
  if (!isObject(parsed)) throw new Error('The configuration must be a JSON object.');
  const settings = isObject(parsed.config) ? { name: parsed.name ?? null, ...parsed.config } : parsed;
  return Object.entries(settings)
    .filter(([, value]) => value !== null)
    .map(([name, value]) => {
      if (typeof value === 'object') throw new Error(`The value of ${name} must be a string, a number or a Boolean.`);
      return [name, String(value)];
    });
}
