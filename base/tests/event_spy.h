/* What the code under test told the operator. Every test binary has it, and a test is a process of
 * its own, so it knows the events of this test alone: of all its nodes, and of every level. */
#pragma once

bool event_spy_has_seen(const char *event);

#define EXPECT_EVENT(event) cr_expect(event_spy_has_seen(event), "nobody logged " event)
