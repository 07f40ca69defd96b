#!/usr/bin/env python3
"""Writes the files beside it with Apache Avro for Python: pip install avro==1.12.2 python-snappy zstandard."""
import datetime
import decimal
import io
import pathlib

import avro.datafile
import avro.io
import avro.schema

here = pathlib.Path(__file__).parent
schema = avro.schema.parse((here / "all.avsc").read_text())
value = {
    "zeta": "é \"quoted\" <b>", "alpha": 9007199254740993, "int": -7, "float": 1.5, "double": 0.1, "yes": True, "nothing": None,
    "raw": b"\x00\xff", "hash": b"ab", "suit": "HEARTS", "tags": ["a", "b"], "counts": {"one": 1}, "either": "text",
    "price": decimal.Decimal("-12.34"), "day": datetime.date(2024, 5, 31), "at": datetime.datetime(2024, 5, 31, 12, 0, 0, 123000, datetime.timezone.utc),
    "id": "00112233-4455-6677-8899-aabbccddeeff",
    "next": {"zip": "1010", "inner": {"zip": "1020", "inner": None}},
}
packed = io.BytesIO()
avro.io.DatumWriter(schema).write(value, avro.io.BinaryEncoder(packed))
(here / "all.bin").write_bytes(packed.getvalue())
for codec in "null", "deflate", "snappy", "zstandard":
    with avro.datafile.DataFileWriter((here / f"{codec}.avro").open("wb"), avro.io.DatumWriter(), schema, codec=codec) as out:
        for _ in range(3):
            out.append(value)
