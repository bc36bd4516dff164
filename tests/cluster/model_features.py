"""The features that one seed of the apart model uses together, and machines that are set up with them."""

from __future__ import annotations

import dataclasses
import json
import random

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

IGNORE_LIST = "*.tmp\n*~\nbuild/\n*-wal\n*-shm\n*-journal\nlogs/\n"  # the last four must part no group


@dataclasses.dataclass(frozen=True)
class Features:
    count: int  # of machines
    thin: tuple[int, ...]  # never machine 1, because content needs a full machine
    pins: bool  # thin machines pin the documents of `Saved`; otherwise they only cache them
    ignore_list: bool
    history: bool
    paused: tuple[int, ...]  # these leave by `kvfs pause`, and the others by losing their link
    bwlimit: bool
    events: bool
    mapped_ids: bool
    restarts: bool  # machines restart while they are apart
    off: tuple[int, ...]  # these are off when the others first meet
    joins_alone: bool  # the last machine joins while only its inviter is on
    removes: bool  # the first machine removes the last while they are apart, and later undoes that

    @classmethod
    def draw(cls, seed: int) -> Features:
        source = random.Random(f"all {seed}")  # with this prefix, the default seeds cover every feature
        count = 2 + seed % 3

        def chance(probability: float = 0.5) -> bool:
            return source.random() < probability

        def some(first: int) -> tuple[int, ...]:
            return tuple(machine for machine in range(first, count + 1) if chance())

        thin = some(2)
        return cls(count=count, thin=thin, pins=bool(thin) and chance(), ignore_list=chance(),
                   history=chance(0.75), paused=some(1), bwlimit=chance(), events=chance(0.75),
                   mapped_ids=chance(), restarts=chance(), off=(2, 3) if count == 4 and chance() else (),
                   joins_alone=count > 2 and seed % 2 == 1, removes=seed % 4 >= 2)

    def mount_options(self) -> list[str]:
        chosen = {"bwlimit=4M": self.bwlimit, "noevents": not self.events,
                  "idmap=0:0/1000:1000": self.mapped_ids}
        return [word for option, is_on in chosen.items() if is_on for word in ("-o", option)]


class FeaturedMachines(JoinedMachines):
    """Joined machines that use `features`, and whose `kvfs status` is checked at each step."""

    def __init__(self, features: Features) -> None:
        self.features = features
        super().__init__(features.count, thin=features.thin, options=features.mount_options())
        if not features.history:
            for machine in self.all:
                self.shell(machine, "", "kvfs history --keep off .")
        if features.ignore_list:
            self.path(1, ".kvfsignore").write_text(IGNORE_LIST)
        self.converge()

    def join(self, machine: int, *words: str, inviter: int = 1) -> str:
        others = self.all[1:-1] if self.features.joins_alone and machine == self.all[-1] else []
        for other in others:
            self.kvfs(other, "umount")
        said = super().join(machine, *words, "--name", f"m{machine}", inviter=inviter)
        for other in others:
            self.mount(other)
        return said

    def remove_last(self, *words: str) -> None:
        self.run(1, "kvfs", "remove", *words, f"m{self.all[-1]}", self.path(1))

    def kvfs(self, machine: int, command: str) -> None:
        self.run(machine, "kvfs", command, self.path(machine))

    def leave(self) -> None:
        """Leaves each machine alone, and checks that it says so."""
        for machine in self.features.paused:
            self.kvfs(machine, "pause")
        self.network.partition(*([machine] for machine in self.all if machine not in self.features.paused))
        for machine in self.all:
            eventually(lambda: self.check_status_when_alone(machine))

    def restart(self, machine: int, is_killed: bool) -> None:
        if is_killed:
            harness.Mount(base=str(self.path(machine).parent)).kill()
        else:
            self.kvfs(machine, "umount")
        self.mount(machine)

    def resume(self) -> None:
        """Ends all pauses. The machines stay apart until the network lets them meet."""
        self.network.heal()
        self.network.partition(*([machine] for machine in self.all))
        for machine in self.features.paused:
            self.kvfs(machine, "resume")

    def status(self, machine: int) -> dict:
        return json.loads(self.run(machine, "kvfs", "status", self.path(machine), "--json", code=None).stdout)

    def check_status_when_alone(self, machine: int, has_written: bool = False) -> None:
        status = self.status(machine)
        others = [one for one in status["machines"] if not one["is_self"]]
        is_paused = any(problem["kind"] == "paused" for problem in status["problems"])
        assert (len(others) == len(self.all) - 1 and not any(one["is_reachable"] for one in others)
                and is_paused == (machine in self.features.paused)
                and (not has_written or any(one["behind_changes"] for one in others))), (
            f"machine {machine} is alone, but its status is {status}")

    def check_status_when_in_sync(self, machine: int) -> None:
        status = self.status(machine)
        others = [one for one in status["machines"] if not one["is_self"]]
        cache = status["cache"] or {"is_thin": False, "missing_bytes": 0, "unsent_bytes": 0}
        said = {
            "in sync": [one["is_reachable"] and not one["behind_changes"] and not one["ahead_changes"]
                        for one in others],
            "conflicts": status["conflicts"],
            "history": status["history"] is not None,
            "thin": cache["is_thin"],
            "bytes to transfer": cache["missing_bytes"] + cache["unsent_bytes"],
            "faults": [problem["kind"] for problem in status["problems"]
                       if not problem["is_note"] and problem["kind"] not in self.expected_problems()],
        }
        true = {"in sync": [True] * (len(self.all) - 1), "conflicts": len(self.conflicts(machine)),
                "history": self.features.history, "thin": machine in self.features.thin,
                "bytes to transfer": 0, "faults": []}
        assert said == true, f"the status of machine {machine} says {said}, not {true}: {status}"

    def expected_problems(self) -> set[str]:
        return {"conflicts"}
