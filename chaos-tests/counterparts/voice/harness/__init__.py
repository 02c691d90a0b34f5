"""The fixtures that the voice scenarios share."""

from cluster import until

from .audio import SOUNDS, TONES, hum, tones, voices_in
from .edge import SECRET
from .network import EDGE, free_port, in_background
from .phones import BarePhone, Gaps, Softphone
from .stack import HANA, KEN, Stack, agent

SCENARIOS = []


def scenario(stack=Stack, nodes=1, shared=False):
    """Registers a scenario, which receives a running instance of the class `stack` with `nodes` nodes.

    Consecutive `shared` scenarios with the same arguments use one instance, so they must leave no calls behind.
    """

    def register(function):
        function.setup = stack, nodes, shared or function
        SCENARIOS.append(function)
        return function

    return register
