"""Checks files against a JSON Schema, and prints each violation: validate.py SCHEMA FILE..."""

import json
import pathlib
import sys
import tomllib

import jsonschema

schema_file, *files = map(pathlib.Path, sys.argv[1:])
schema = json.loads(schema_file.read_text())
jsonschema.Draft7Validator.check_schema(schema)
for file in files:
    parse = tomllib.loads if file.suffix == ".toml" else json.loads
    for error in jsonschema.Draft7Validator(schema).iter_errors(parse(file.read_text())):
        cause = jsonschema.exceptions.best_match([error])
        print(f"{file}: {cause.json_path}: {cause.message}")
