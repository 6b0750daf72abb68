"""Every configuration in the manual is accepted by the program that reads it."""

import json
import re
import tempfile
import unittest
from pathlib import Path

import readers
from kinds import NO_CONFIGURATION, reader_of
from pages import Block, page, pages

# One mistake for each reader, with what its complaint must say.
MISTAKES = [
    ("yaml", "servces: []", "no program is known"),
    ("", "services: []", "no program is known"),
    ("json", '{"servce": {}}', "no program is known"),
    ("yaml", "guard: { exempt: [a] }", "exempt"),
    ("yaml", "configs: { a: { content: 'status_pag: {}' } }", "status_pag"),
    ("yaml", "- http: { pth: / }", "pth"),
    ("json", '{"service": {"name": "a", "prot": 1}}', "prot"),
    ("hcl", 'service {\nname = "a"\nprot = 1\n}', "prot"),
    ("json", '[{"targets": [], "lables": {}}]', "lables"),
    ("yaml", "modules: { a: { probr: tcp } }", "probr"),
    ("yaml", "tls_server_config: { crt: a }", "crt"),
    ("yaml", "cluster: { replicas: many }", "replicas"),
    ("yaml", "config: { metrics: { compct: true } }", "compct"),
    ("yaml", "global: { external_label: {} }", "external_label"),
    ("yaml", "- { job_name: a, shceme: http }", "shceme"),
    (
        "yaml",
        "- { job_name: a, kubernetes_sd_configs: [role: pods] }",
        "unknown Kubernetes SD role",
    ),
    ("yaml", "scheme: https\ntls: {}", "tls"),
    ("yaml", "groups: [{ name: a, rules: [{ record: a, expr: 'sum(' }] }]", "parse error"),
    ("yaml", "- name: a\n  slack_configs: [{ <<: *slack, api_uri: x }]", "api_uri"),
    (
        "yaml",
        "metadata: { annotations: { rollcall.dev/intervall: 5s } }",
        "finds an annotation invalid",
    ),
    ("hcl", 'node_prefix "" { policy = "wirte" }', "wirte"),
    ("nginx", "location / { proxy_pas http://127.0.0.1; }", "proxy_pas"),
    ("toml", '[dependencies]\nclient = { path = "../rollcall/client" }', "client is not there"),
]
TYPES = "http tcp grpc udp h2ping certificate dns etcd icmp exec websocket steps"


def validate(reader, text):
    with tempfile.TemporaryDirectory() as folder:
        reader(Path(folder), text)


def blocks():
    return [block for one in pages() for block in one.blocks()]


def rules(block):
    """Each line is a query. An indented one joins those above and below it."""
    for number, query in enumerate(re.sub(r"\n +(.*)\n?", r" \1 ", block.text).splitlines()):
        yield {"record": f"query_{number}", "expr": query}


class Examples(unittest.TestCase):
    def test_every_configuration_is_valid(self):
        examples = [block for block in blocks() if block.language not in NO_CONFIGURATION]
        self.assertGreater(len(examples), 50)
        for block in examples:
            with self.subTest(block.place):
                validate(reader_of(block), block.text)

    def test_every_query_is_valid(self):
        queries = [block for block in blocks() if block.language == "promql"]
        self.assertTrue(queries)
        groups = [{"name": block.place, "rules": list(rules(block))} for block in queries]
        validate(readers.rules, json.dumps({"groups": groups}))

    def test_mistakes_are_found(self):
        for language, text, complaint in MISTAKES:
            with self.subTest(text), self.assertRaisesRegex(AssertionError, complaint):
                validate(reader_of(Block("", language, text)), text)

    def test_every_type_of_check_has_a_recipe(self):
        recipes = "".join(block.text for block in page("docs/recipes.md").blocks())
        for name in TYPES.split():
            self.assertIn(f"- {name}:", recipes)


if __name__ == "__main__":
    unittest.main()
