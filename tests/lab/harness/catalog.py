# SPDX-License-Identifier: Apache-2.0
"""Reads the lab's tests, with the tier, the topic and the needs that each declares (testing.py)."""

from __future__ import annotations

import importlib.util
import inspect
import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from types import ModuleType

from lab import LabError
from testing import TIERS, TOPICS, Declaration, Needs


@dataclass(frozen=True)
class Test:
    module: ModuleType
    function: Callable[..., None]
    tier: str
    topic: str
    pages: tuple[str, ...]
    needs: Needs

    @property
    def name(self) -> str:
        return f"{self.module.__name__}:{self.function.__name__}"

    @property
    def is_alone(self) -> bool:
        """Whether nothing may run beside it: its file says ALONE = True, or its virtual machines take all processors."""
        return getattr(self.module, "ALONE", False) or self.needs.vms >= len(os.sched_getaffinity(0))


def load(path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def declared_test(module: ModuleType, function: Callable[..., None]) -> Test:
    name = f"{module.__name__}:{function.__name__}"
    declared: Declaration | None = getattr(function, "declaration", None)
    if declared is None or declared.tier not in TIERS:
        raise LabError(f"{name} needs @lab_test(tier=...) with one of: {', '.join(TIERS)}")
    topic = declared.topic or getattr(module, "TOPIC", "")
    if topic not in TOPICS:
        raise LabError(f"{name} needs @lab_test(topic=...), or its file needs TOPIC, with one of: {', '.join(TOPICS)}")
    if declared.pages and declared.tier != "story":
        raise LabError(f'{name} has pages=, which only the tier "story" can have')
    return Test(module, function, declared.tier, topic, tuple(declared.pages),
                replace(getattr(module, "NEEDS", Needs()), **declared.needs))


def tests_in(path: Path) -> list[Test]:
    """The tests of one file, in its order. Raises LabError if one lacks its tier or its topic."""
    module = load(path)
    return [declared_test(module, value) for name, value in vars(module).items()
            if name.startswith("test_") and inspect.isfunction(value) and value.__module__ == module.__name__]
