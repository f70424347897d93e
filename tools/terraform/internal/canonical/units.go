package canonical

// This file reads and writes durations and sizes, with the units of base/config/config.c.

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

type unit struct {
	name   string
	factor int64
}

// The canonical form uses these units. The largest comes first.
var (
	durationUnits = []unit{{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}, {"ms", 1}}
	sizeUnits     = []unit{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"", 1}}
)

// As in Kubernetes, a unit without an i is a power of ten.
var readableSizeUnits = append([]unit{
	{"Ti", 1 << 40}, {"Gi", 1 << 30}, {"Mi", 1 << 20}, {"Ki", 1 << 10}, {"B", 1},
	{"T", 1e12}, {"TB", 1e12}, {"G", 1e9}, {"GB", 1e9}, {"M", 1e6}, {"MB", 1e6}, {"k", 1e3}, {"kB", 1e3},
}, sizeUnits...)

var amountPattern = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *([A-Za-z]*) *`)

// amount returns a decimal number times the named unit, if that is a whole number.
func amount(number, name string, units []unit) (*big.Int, bool) {
	for _, unit := range units {
		if strings.EqualFold(name, unit.name) {
			product, _ := new(big.Rat).SetString(number)
			product.Mul(product, big.NewRat(unit.factor, 1))
			return product.Num(), product.IsInt()
		}
	}
	return nil, false
}

func format(count int64, units []unit) string {
	for _, unit := range units {
		if count != 0 && count%unit.factor == 0 {
			return fmt.Sprintf("%d%s", count/unit.factor, unit.name)
		}
	}
	return "0"
}

// Milliseconds returns the length of a duration such as 1h30m.
func Milliseconds(text string) (int64, error) {
	if text == "0" {
		return 0, nil
	}
	invalid := fmt.Errorf("%q is not a duration such as 90s, 1h30m or 3d", text)
	sum := new(big.Int)
	for rest, hasMore := text, true; hasMore; hasMore = rest != "" {
		match := amountPattern.FindStringSubmatch(rest)
		if match == nil || match[2] == "M" { // "M" could mean a month.
			return 0, invalid
		}
		part, ok := amount(match[1], match[2], durationUnits)
		if !ok || !sum.Add(sum, part).IsInt64() {
			return 0, invalid
		}
		rest = rest[len(match[0]):]
	}
	return sum.Int64(), nil
}

// Duration writes a duration in the largest unit that divides it.
func Duration(text string) (string, error) {
	milliseconds, err := Milliseconds(text)
	return format(milliseconds, durationUnits), err
}

// Size writes a size in the largest binary unit that divides it.
func Size(text string) (string, error) {
	if match := amountPattern.FindStringSubmatch(text); match != nil && match[0] == text {
		if bytes, ok := amount(match[1], match[2], readableSizeUnits); ok && bytes.IsInt64() {
			return format(bytes.Int64(), sizeUnits), nil
		}
	}
	return "", fmt.Errorf("%q is not a size such as 500Gi or 2TB", text)
}
