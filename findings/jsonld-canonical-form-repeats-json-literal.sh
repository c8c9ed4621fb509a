#!/usr/bin/env bash
# jsonld 9.0.0 (npm): where a document says the same JSON literal twice of one node, `canonize` writes the
# statement twice. An RDF dataset is a set, and a text that is said twice is written once, so one would expect
# one line. It matters for eddsa-rdfc-2022: the signature is over these lines, so a verifier that treats the
# dataset as a set refuses such a credential.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm install --prefix . --silent --no-audit --no-fund jsonld@9.0.0
node --input-type=module <<'END'
import jsonld from 'jsonld';

async function lines(value) {
  const node = () => ({'@id': 'urn:a', 'urn:says': structuredClone(value)});
  const document = {'@id': 'urn:top', 'urn:p': node(), 'urn:q': node()};
  const quads = await jsonld.canonize(document, {algorithm: 'RDFC-1.0', format: 'application/n-quads'});
  return quads.split('\n').filter(line => line.includes('urn:says')).length;
}
const text = await lines('b');
const json = await lines({'@type': '@json', '@value': {b: 1}});
console.log(`lines for a text that is said twice: ${text}; for a JSON literal: ${json}`);
if(text !== 1 || json !== 2) {
  console.log('this has changed: it was 1 and 2');
  process.exit(1);
}
END
