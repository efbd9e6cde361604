package lang

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// maxSize keeps sums of sizes far away from overflow: an exbibyte.
const maxSize = spec.MiB(1) << 40

var sizeUnits = map[string]spec.MiB{"MiB": 1, "GiB": 1 << 10, "TiB": 1 << 20, "PiB": 1 << 30}

// parseSize parses a size such as "2GiB". A number without a unit is multiplied by plain. Decimal units are refused,
// because hypervisors count in powers of two and the difference surprises users.
func parseSize(s string, plain spec.MiB) (spec.MiB, error) {
	s = strings.TrimSpace(s)
	i := strings.IndexFunc(s, func(r rune) bool { return (r < '0' || r > '9') && r != '.' && r != '-' })
	number, unit := s, ""
	if i >= 0 && !scientificPattern().MatchString(s) {
		number, unit = s[:i], strings.TrimSpace(s[i:])
	}
	f, _, err := big.ParseFloat(number, 10, 128, big.ToNearestEven)
	if right := suggestSize(s); strings.Contains(s, ",") && right != "" {
		return 0, fmt.Errorf("%q isn't a size: a point separates decimals, write %s", s, right)
	}
	if grouped := groupedPattern().FindStringSubmatch(s); grouped != nil {
		digits := strings.Join(strings.FieldsFunc(grouped[1], func(r rune) bool { return r < '0' || r > '9' }), "")
		return 0, fmt.Errorf("%q has a separator of thousands: write %s%s. In imported data, remove it with "+
			"replace(VALUE, %q, \"\")", s, digits, grouped[3], grouped[2])
	}
	if err != nil || len(number) > 40 {
		return 0, fmt.Errorf("%q isn't a size: write a number and MiB, GiB or TiB, such as \"2GiB\"", s)
	}
	if unit == "" {
		return sizeOfNumber(f, plain)
	}
	if m, ok := sizeUnits[unit]; ok {
		return sizeOfNumber(f, m)
	}
	if n, _ := f.Float64(); smallUnits[strings.ToLower(unit)] > 0 && n >= 1<<10 && n < 1<<50 {
		return 0, fmt.Errorf("%q has a unit below MiB: write %s", s, spellBytes(n*smallUnits[strings.ToLower(unit)]))
	}
	if right := suggestSize(s); right != "" {
		return 0, fmt.Errorf("%q has an unclear unit: write %s. Sizes are powers of two here", s, right)
	}
	return 0, fmt.Errorf("%q has an unknown unit %q: it is MiB, GiB, TiB or PiB", s, unit)
}

// groupedPattern matches a size whose digits are grouped, as spreadsheets export them: 16,384. Its groups are the
// number, the separator and the unit.
var groupedPattern = lazy.Regexp(`^([1-9]\d{0,2}(?:([,' _’\x{a0}\x{202f}])\d{3})+) *([A-Za-z]*)$`)

// scientificPattern matches a number in the scientific format of spreadsheets: 1.00E+02.
var scientificPattern = lazy.Regexp(`^\d(?:\.\d+)?E\+\d\d$`)

// informalSizePattern are sizes as people write them: 4 GB, 4G, 4gb, 4Gi, 4 gigabytes, and 4 Go in French.
var informalSizePattern = lazy.Regexp(
	`(?i)^\s*(\d+)(?:[.,](\d{1,2}))?\s*([mgtp])(?:i?b?|i?o|igs?|(?:eg|ig|er|et)a(?:byte|octet)s?|i?bytes?)\s*$`)

// suggestSize returns the correct spelling of an informally written size, or "" if the intent is unclear.
func suggestSize(s string) string {
	parts := informalSizePattern().FindStringSubmatch(s)
	if parts == nil {
		return ""
	}
	number := parts[1]
	if parts[2] != "" {
		number += "." + parts[2]
	}
	return number + strings.ToUpper(parts[3]) + "iB"
}

func sizeOfNumber(f *big.Float, unit spec.MiB) (spec.MiB, error) {
	total := new(big.Float).Mul(f, new(big.Float).SetInt64(int64(unit)))
	n, acc := total.Int64()
	switch {
	case total.Sign() < 0:
		return 0, fmt.Errorf("a size can't be negative, this is %s MiB", numberText(total))
	case total.Cmp(new(big.Float).SetInt64(int64(maxSize))) > 0:
		return 0, fmt.Errorf("a size is at most 1024 PiB, this is %s MiB", numberText(total))
	case acc != big.Exact:
		return 0, fmt.Errorf("a size is a whole number of MiB, this is %s MiB", numberText(total))
	}
	return spec.MiB(n), nil
}

// maxDuration is ten years.
const maxDuration = 10 * 365 * 24 * time.Hour

// longUnits are the units of durations that package time doesn't have.
var longUnits = map[string]time.Duration{"d": 24 * time.Hour, "w": 7 * 24 * time.Hour}

var durationPart = lazy.Regexp(`^(\d+(?:\.\d+)?)(ms|us|µs|ns|w|d|h|m|s)`)

// parseDuration reads "10s", "5m", "1h30m", "7d", "1d12h" or "2w".
func parseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil {
		d, err = parseLongDuration(s)
	}
	if err != nil {
		return 0, err
	}
	if d < 0 || d > maxDuration {
		return 0, fmt.Errorf("a duration is from 0 to ten years, this is %q", s)
	}
	return d, nil
}

func parseLongDuration(s string) (time.Duration, error) {
	total := 0.0
	for rest := s; rest != "" || s == ""; {
		part := durationPart().FindStringSubmatch(rest)
		if part == nil {
			return 0, durationError(s)
		}
		rest = rest[len(part[0]):]
		unit, long := longUnits[part[2]]
		if !long {
			unit, _ = time.ParseDuration("1" + part[2])
		}
		n, err := strconv.ParseFloat(part[1], 64)
		if total += n * float64(unit); err != nil || total > float64(maxDuration) {
			return maxDuration + 1, nil
		}
	}
	return time.Duration(total), nil
}

func durationError(s string) error {
	switch months := monthPattern().FindStringSubmatch(s); {
	case months != nil:
		n, _ := strconv.Atoi(months[1])
		return fmt.Errorf("%q isn't a duration: write \"%dd\" for months, or \"%dm\" for minutes", s, 30*n, n)
	case suggestDuration(s) != "":
		return fmt.Errorf("%q isn't a duration: write %q", s, suggestDuration(s))
	case strings.HasPrefix(s, "-"):
		return fmt.Errorf("a duration is from 0 to ten years, this is %q: for ever is \"3650d\"", s)
	case plainNumber().MatchString(s):
		return fmt.Errorf("%q has no unit: write \"%ss\" for seconds, or m, h or d", s, s)
	}
	return fmt.Errorf("%q isn't a duration: write a number and ms, s, m, h, d or w, such as \"10s\" or \"24h\"", s)
}

var (
	plainNumber  = lazy.Regexp(`^\d+(\.\d+)?$`)
	monthPattern = lazy.Regexp(`^\s*(\d{1,2})\s*M\s*$`) // ambiguous: in ISO 8601, M is a month or a minute
)

// informalDurationPattern are the parts of a duration as people write them: 1 day, 90 min., 2 Weeks. Longer words come
// first.
var informalDurationPattern = lazy.Regexp(`(?i)^[\s,]*(?:and )?(\d+(?:\.\d+)?)\s*` +
	`(milliseconds?|msecs?|ms|months?|minutes?|mins?|m|seconds?|secs?|s|` +
	`hours?|hrs?|h|days?|d|weeks?|wks?|w|years?|yrs?|y)\.?\s*`)

// suggestDuration returns the correct spelling of a duration written in words, or "" if s is already correct or the
// intent is unclear.
func suggestDuration(s string) string {
	right := ""
	for rest := s; rest != ""; {
		part := informalDurationPattern().FindStringSubmatch(rest)
		if part == nil {
			return ""
		}
		rest = rest[len(part[0]):]
		if part[2] == "M" {
			return "" // minutes or months
		}
		unit := strings.ToLower(part[2])
		n, err := strconv.Atoi(part[1])
		switch {
		case strings.HasPrefix(unit, "ms"), strings.HasPrefix(unit, "milli"):
			right += part[1] + "ms"
		case unit[0] == 'y' && err == nil:
			right += fmt.Sprintf("%dd", 365*n)
		case strings.HasPrefix(unit, "mo") && err == nil:
			right += fmt.Sprintf("%dd", 30*n)
		case unit[0] == 'y', strings.HasPrefix(unit, "mo"):
			return ""
		default:
			right += part[1] + unit[:1]
		}
	}
	if right == s {
		return ""
	}
	return right
}

// suggestUnit returns the correct spelling of a size or duration, and any other string unchanged. A lower-case m means
// minutes.
func suggestUnit(s string) string {
	if _, err := parseDuration(s); err == nil {
		return s
	}
	if right := suggestSize(s); right != "" && !strings.HasSuffix(s, "m") {
		return right
	}
	if right := suggestDuration(s); right != "" {
		return right
	}
	return s
}

// ParseSize reads a size as specs write it, such as "2GiB". A bare number counts MiB.
func ParseSize(s string) (spec.MiB, error) { return parseSize(s, 1) }
