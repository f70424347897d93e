package canonical

import "testing"

// Each function maps its spellings to one text, accepts that text again, and refuses invalid input.
func TestSpellings(t *testing.T) {
	for name, test := range map[string]struct {
		form    Func
		valid   map[string]string
		invalid []string
	}{
		"duration": {Duration,
			map[string]string{"1h30m": "90m", "1.5H": "90m", "1h 30 m": "90m", "72h": "3d", "1500ms": "1500ms", "0s": "0", "010s": "10s"},
			[]string{"", "5", "1M", "-1h", "h", "1h30", "0.5ms", "1y", "999999999999999d"}},
		"size": {Size,
			map[string]string{"500Gi": "500GiB", "0.5 tib": "512GiB", "1048576": "1MiB", "1kB": "1000", "0": "0"},
			[]string{"", "Gi", "1Gi1Mi", "1.5", "-1", "99999999999Ti"}},
		"word":   {Word("fifo", "normal"), map[string]string{"FIFO": "fifo"}, []string{"", "lifo"}},
		"number": {AtLeast(1), map[string]string{"1": "1"}, []string{"0", "-1", "1.5"}},
		"retry": {Retry,
			map[string]string{"Ladder": "ladder", "FIXED:60s": "fixed:1m"}, []string{"fixed", "fixed:", "linear"}},
		"levels": {DelayLevels, map[string]string{"60s, 1s 24h": "1m,1s,1d"}, []string{"", "1s,,2s", "1s,x"}},
		"actions": {Actions,
			map[string]string{"SUB,pub,sub": "pub,sub", "all": "create,delete,get,pub,sub,update"}, []string{"", "read", "pub,"}},
		"networks": {Networks,
			map[string]string{"": "", "192.0.2.7/32,10.0.0.0/8": "10.0.0.0/8,192.0.2.7", "FC00:0::/7": "fc00::/7", "::ffff:10.0.0.0/104": "10.0.0.0/8"},
			[]string{"10.0.0.1/8", "10.0.0.0/33", "host", "fe80::1%eth0"}},
	} {
		for text, want := range test.valid {
			for _, spelling := range []string{text, want} {
				if got, err := test.form(spelling); got != want || err != nil {
					t.Errorf("%s %q: got %q and %v, want %q", name, spelling, got, err, want)
				}
			}
		}
		for _, text := range test.invalid {
			if got, err := test.form(text); err == nil {
				t.Errorf("%s %q: accepted as %q", name, text, got)
			}
		}
	}
}
