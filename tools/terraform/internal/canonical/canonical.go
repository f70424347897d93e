// Package canonical gives all spellings of a value one text, so that values can be compared.
// The API accepts every canonical text.
package canonical

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// A Func returns the canonical form of a text, or says why the text is invalid.
type Func func(text string) (string, error)

// Text accepts any text that is not empty.
func Text(text string) (string, error) {
	if text == "" {
		return "", errors.New("the value must not be empty")
	}
	return text, nil
}

// Word accepts one of the words, in any case.
func Word(words ...string) Func {
	return func(text string) (string, error) {
		if word := strings.ToLower(text); slices.Contains(words, word) {
			return word, nil
		}
		return "", fmt.Errorf("%q is not one of %s", text, strings.Join(words, ", "))
	}
}

// AtLeast accepts a whole number that is not below the minimum.
func AtLeast(minimum int64) Func {
	return func(text string) (string, error) {
		number, err := strconv.ParseInt(text, 10, 64)
		if err != nil || number < minimum {
			return "", fmt.Errorf("%s is not a whole number of %d or more", text, minimum)
		}
		return strconv.FormatInt(number, 10), nil
	}
}

// Decimal accepts a number with a fraction.
func Decimal(text string) (string, error) {
	number, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return "", fmt.Errorf("%q is not a number", text)
	}
	return strconv.FormatFloat(number, 'f', -1, 64), nil
}

// Retry accepts a group's retry schedule.
func Retry(text string) (string, error) {
	const fixed = "fixed:"
	if strings.HasPrefix(strings.ToLower(text), fixed) {
		delay, err := Duration(text[len(fixed):])
		return fixed + delay, err
	}
	return Word("ladder", "exponential", fixed+"10s")(text)
}

// DelayLevels accepts durations that commas or blanks separate. Their order is kept.
func DelayLevels(text string) (string, error) {
	var levels []string
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			return "", fmt.Errorf("%q has an empty delay level", text)
		}
		for _, word := range words {
			level, err := Duration(word)
			if err != nil {
				return "", err
			}
			levels = append(levels, level)
		}
	}
	return strings.Join(levels, ","), nil
}

// Members returns the members of a set, which commas separate.
func Members(set string) []string {
	if set == "" {
		return nil
	}
	return strings.Split(set, ",")
}

// set sorts the canonical members of a set, and drops duplicates. A member may stand for several.
func set(text string, member Func) (string, error) {
	var members []string
	for _, word := range Members(text) {
		found, err := member(strings.TrimSpace(word))
		if err != nil {
			return "", err
		}
		members = append(members, Members(found)...)
	}
	slices.Sort(members)
	return strings.Join(slices.Compact(members), ","), nil
}

// Actions accepts the actions of an access rule, and expands "all".
func Actions(text string) (string, error) {
	const all = "pub,sub,get,create,update,delete"
	if text == "" {
		return "", errors.New("a rule needs at least one action")
	}
	return set(text, func(word string) (string, error) {
		action, err := Word(append(Members(all), "all")...)(word)
		if action == "all" {
			return all, nil
		}
		return action, err
	})
}

// Networks accepts a set of addresses and networks, which may be empty.
func Networks(text string) (string, error) {
	return set(text, func(word string) (string, error) {
		network, err := netip.ParsePrefix(word)
		if address, failure := netip.ParseAddr(word); failure == nil && address.Zone() == "" {
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil || network != network.Masked() {
			return "", fmt.Errorf("%q is not an address, or a network such as 10.0.0.0/8", word)
		}
		if network.Addr().Is4In6() { // The cluster prints these as IPv4.
			network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
		}
		if network.IsSingleIP() {
			return network.Addr().String(), nil
		}
		return network.String(), nil
	})
}
