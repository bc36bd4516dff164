"""A second checkout compiles nothing that ccache has from the first."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


class CompilerCache(unittest.TestCase):
    def test_checkouts_share_objects_that_use_precompiled_headers(self):
        work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for checkout in (work / "first", work / "elsewhere/second"):
            shutil.copytree(ROOT, checkout, symlinks=True,
                            ignore=lambda at, _: {"build", ".git"} if Path(at) == ROOT else set())
            log = checkout / "ccache.log"
            environment = {**os.environ, "CCACHE_DIR": str(work / "cache"), "CCACHE_STATSLOG": str(log)}
            for words in (["--preset=install"], ["--build", "--preset=install", "--target=kvfs_base"]):
                subprocess.run(["cmake", *words], cwd=checkout, env=environment, check=True)
        outcomes = log.read_text().splitlines()
        self.assertIn("direct_cache_hit", outcomes)
        self.assertNotIn("cache_miss", outcomes)


if __name__ == "__main__":
    if not shutil.which("ccache"):
        print("SKIPPED: ccache is not installed")
        raise SystemExit(77)
    unittest.main()
