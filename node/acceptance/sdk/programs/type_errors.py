"""Mistakes that the package's types must catch. `mypy --strict` reports an ignore comment that is not needed."""

from kaiwa import Kaiwa


def mistakes(kaiwa: Kaiwa) -> None:
    kaiwa.conversations.messages.create("conv_1")  # type: ignore[call-arg]
    kaiwa.conversations.list(statsu="open")  # type: ignore[call-arg]
    kaiwa.reports.summary.retrieve(to="2026-01-31")  # type: ignore[call-arg]
    next(kaiwa.contacts.list_all())["nmae"]  # type: ignore[typeddict-item]
    next(kaiwa.stream_events())["tpye"]  # type: ignore[typeddict-item]
