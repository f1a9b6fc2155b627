// The display names of the registry's schema types.

const NAMES = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };

export const SCHEMA_TYPES = Object.entries(NAMES);

export const schemaType = (type) => NAMES[type] ?? type;
