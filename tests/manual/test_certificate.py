"""With the README's file and no other setting, the chat hears of a certificate that expires soon."""

import unittest
from datetime import timedelta

from harness.certificates import Authority, Site
from pages import page
from walk import Walk, on_loopback

TOKENS = page("README.md").section("Watch your own URLs")


class Certificate(Walk):
    def test_five_days_are_left(self):
        self.begin(TOKENS)
        self.add_example("services")
        authority = Authority(self.folder)
        site = self.enterContext(Site(authority, timedelta(days=5)))
        text, url = self.file.read_text(), on_loopback("https://shop.example.org/")
        self.assertIn(url, text)
        address = f"127.0.0.1:{site.port}"
        self.file.write_text(text.replace(url, f"https://{address}/"))
        # The variable stands for the system's authorities.
        with self.start("rollcall run", SSL_CERT_FILE=str(authority.cert)):
            self.await_statuses("passing", "passing", "passing")
            self.await_message(1, "🟡 the certificate of shop expires in 5 days")
            until = f"It is valid until {site.expiry:%H:%M UTC on %Y-%m-%d}"
            self.assertIn(until, self.chat[0])
            self.assertIn(f"It is served at {address}", self.chat[0])
            self.await_statuses("passing", "passing", "passing")


if __name__ == "__main__":
    unittest.main()
