"""Gives the checker of `test_quorum.py` histories that are wrong, and similar histories that are right."""

import pytest

from network.quorum_checker import Events, FaultLog, Period, Rule, find_violations

pytestmark = pytest.mark.quick


def nanoseconds(seconds):
    return round(seconds * 1e9)


def hold(process, token, first, *later, name="office"):
    lines = [f"begin {name} {token} {nanoseconds(first)}", *(f"holds {name} {token} {nanoseconds(time)}" for time in later)]
    return [(process, line) for line in lines]


def answer(process, count, called, answered=None, *, cluster=1, counter="memory", loss=""):
    """Returns an answer, and the status that names its cluster."""
    answered = called + 0.1 if answered is None else answered
    incarnation = 1000 * cluster + ord(process)
    return [
        (process, f"answer {counter} {count} {incarnation} {nanoseconds(called)} {nanoseconds(answered)}"),
        (process, f"status {incarnation} {cluster} 1 a,b,c restored {nanoseconds(answered)} {loss}"),
    ]


def broken_rules(*parts, **faults):
    events = Events()
    for part in parts:
        for process, line in part:
            events.add(process, line)
    return {violation.rule for violation in find_violations(events, FaultLog(**faults))}


def test_holds_in_turn_are_right():
    assert not broken_rules(hold("b", 2, 3, 4), hold("a", 1, 1, 2), hold("a", 7, 5))


def test_holds_of_different_names_may_overlap():
    assert not broken_rules(hold("a", 5, 1, 3), hold("b", 2, 2, 4, name="lock"))


def test_two_holds_at_once_are_found():
    assert broken_rules(hold("a", 1, 1, 3), hold("b", 2, 2, 4)) == {Rule.ONE_HOLD}


def test_a_short_hold_within_a_long_hold_is_found():
    assert broken_rules(hold("a", 1, 1, 2), hold("b", 2, 3, 9), hold("c", 3, 5)) == {Rule.ONE_HOLD}


@pytest.mark.parametrize("token", [4, 5])
def test_a_token_that_has_not_grown_is_found(token):
    assert broken_rules(hold("a", 5, 1, 2), hold("b", token, 3, 4)) == {Rule.GROWING_TOKENS}


def test_a_stopped_holder_has_a_moment_to_notice_its_loss():
    assert not broken_rules(hold("a", 1, 1, 2, 6.1), hold("b", 2, 4, 8), stops=[Period("a", 2.5, 6)])


def test_a_closure_may_begin_with_an_old_token_just_after_a_stop():
    assert not broken_rules(hold("a", 1, 6.1), hold("b", 2, 4, 8), stops=[Period("a", 2.5, 6)])


def test_a_holder_that_continues_after_its_stop_is_found():
    assert broken_rules(hold("a", 1, 1, 2, 6.1, 7), hold("b", 2, 4, 5), stops=[Period("a", 2.5, 6)]) == {Rule.ONE_HOLD}


def test_a_stop_excuses_no_other_process():
    assert broken_rules(hold("a", 1, 1, 2, 6.1), hold("b", 2, 4, 8), stops=[Period("c", 2.5, 6)]) == {Rule.ONE_HOLD}


def test_a_healthy_leader_that_stays_is_right():
    assert not broken_rules(hold("a", 1, 1, 6), healthy_leaders=[Period("a", 2, 5)])


def test_a_healthy_leader_that_is_deposed_is_found_even_if_it_wins_again():
    assert broken_rules(hold("a", 1, 1, 3), hold("a", 2, 4, 6), healthy_leaders=[Period("a", 2, 5)]) == {Rule.KEPT_LEADERSHIP}


@pytest.mark.parametrize("counter", ["memory", "durable"])
def test_an_earlier_cluster_that_still_answers_is_found(counter):
    assert broken_rules(answer("b", 1, 1, cluster=2), answer("a", 2, 2, counter=counter)) == {Rule.ONE_CLUSTER}


def test_a_reported_loss_does_not_excuse_two_clusters():
    assert broken_rules(answer("b", 1, 1, cluster=2, loss="an old copy"), answer("a", 7, 2)) == {Rule.ONE_CLUSTER}


def test_an_earlier_cluster_may_answer_an_old_call_late():
    assert not broken_rules(answer("a", 1, 1, 5), answer("b", 2, 3, cluster=2))


def test_concurrent_increments_may_be_answered_in_any_order():
    assert not broken_rules(answer("a", 2, 1, 3), answer("b", 1, 2, 4))


def test_a_count_that_two_concurrent_increments_share_is_found():
    assert broken_rules(answer("a", 1, 1, 3), answer("b", 1, 2, 4)) == {Rule.GROWING_COUNTS}


def test_a_count_that_goes_back_within_a_cluster_is_found_even_after_a_reported_loss():
    assert broken_rules(answer("a", 5, 1, loss="an old copy"), answer("b", 3, 2)) == {Rule.GROWING_COUNTS}


def test_a_silent_loss_beside_a_survivor_is_found():
    history = [answer("a", 8, 1), answer("b", 9, 2), answer("c", 1, 5, cluster=2)]
    assert broken_rules(*history, deaths={"a": 3, "b": 6}) == {Rule.GROWING_COUNTS}


def test_a_counter_in_memory_may_go_back_if_no_process_has_survived():
    assert not broken_rules(answer("a", 8, 1), answer("b", 9, 2), answer("c", 1, 5, cluster=2), deaths={"a": 3, "b": 3})


def test_a_reported_loss_excuses_only_its_own_cluster():
    history = [answer("a", 9, 1), answer("a", 4, 2, cluster=2, loss="an old copy"), answer("a", 5, 3, cluster=3)]
    assert not broken_rules(*history)
    assert broken_rules(*history, answer("a", 2, 4, cluster=4)) == {Rule.GROWING_COUNTS}


def test_nothing_excuses_a_loss_of_the_durable_counter():
    history = [answer("a", 9, 1, counter="durable"), answer("b", 1, 5, cluster=2, counter="durable", loss="an old copy")]
    assert broken_rules(*history, deaths={"a": 3}) == {Rule.GROWING_COUNTS}


def test_a_line_is_read_once_and_only_when_it_is_complete(tmp_path):
    events = Events()
    with (tmp_path / "a.1.events").open("wb", buffering=0) as file:
        for text in [b"begin office 7 1000000000\nholds office 7 2", b"000000000\n", b"", b"end office 7 3000000000\n"]:
            file.write(text)
            events.read(tmp_path)
    [term] = events.holds
    assert (term.process, term.token, term.times, term.has_ended) == ("a.1", 7, [1, 2], True)


def test_an_unknown_event_is_refused():
    with pytest.raises(ValueError, match="not an event"):
        Events().add("a", "begin office")
