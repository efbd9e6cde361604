package lang

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// Time zones that are spelt alike may be hours apart, so didYouMean is of no use for them.

// offsetPattern matches an offset from UTC as people write it: GMT+8, UTC-05:00, +0530.
var offsetPattern = lazy.Regexp(`^(?i:UTC|GMT)? *([+-])(\d\d?)(?::?(\d\d))?$`)

// zonesByAbbreviation has the zones that the commonest abbreviations may stand for.
var zonesByAbbreviation = map[string][]string{
	"EDT": {"America/New_York"}, "ET": {"America/New_York"}, "CDT": {"America/Chicago"}, "MDT": {"America/Denver"},
	"PST": {"America/Los_Angeles"}, "PDT": {"America/Los_Angeles"}, "PT": {"America/Los_Angeles"},
	"CST": {"America/Chicago", "Asia/Shanghai"}, "IST": {"Asia/Kolkata", "Europe/Dublin", "Asia/Jerusalem"},
	"BST": {"Europe/London"}, "CEST": {"Europe/Berlin"}, "JST": {"Asia/Tokyo"}, "KST": {"Asia/Seoul"},
	"AEST": {"Australia/Sydney", "Australia/Brisbane"}, "AEDT": {"Australia/Sydney"},
}

// timeZoneHint advises on a text that names no time zone.
func timeZoneHint(given string) string {
	given = strings.TrimSpace(given)
	if offset := offsetPattern().FindStringSubmatch(given); offset != nil {
		return offsetHint(offset[1], offset[2], offset[3])
	}
	if zones := zonesByAbbreviation[strings.ToUpper(given)]; zones != nil {
		return " Did you mean " + joinOr(zones) + "?"
	}
	given = strings.ToLower(strings.ReplaceAll(given, " ", "_"))
	var same, mistyped []string
	for _, name := range spec.TimeZoneNames() {
		switch lower := strings.ToLower(name); {
		case lower == given:
			return " Did you mean " + name + "?"
		case strings.ContainsAny(name, "0123456789"):
		case path.Base(lower) == path.Base(given):
			same = append(same, name)
		case len(path.Base(given)) >= 5 && strings.Contains(given, "/") &&
			(phrase.Typos(given, lower) == 1 || isAnagram(given, lower)):
			mistyped = append(mistyped, name)
		}
	}
	if len(same) == 0 {
		same = mistyped
	}
	if len(same) == 0 {
		return " Name the region and a large city that has your time; `timedatectl list-timezones` lists them."
	}
	return " Did you mean " + joinOr(same) + "?"
}

// offsetHint advises on an offset. The zones named Etc/GMT have the opposite sign, as POSIX has it.
func offsetHint(sign, hours, minutes string) string {
	const city = " Name a city, which also has your daylight saving time."
	n, _ := strconv.Atoi(hours)
	opposite, side := "-", "ahead of"
	if sign == "-" {
		opposite, side = "+", "behind"
	}
	fixed := fmt.Sprintf("Etc/GMT%s%d", opposite, n)
	if strings.Trim(minutes, "0") != "" || spec.TimeZone(fixed) == nil {
		return city
	}
	return fmt.Sprintf("%s The zone that is always %dh %s UTC is %s, with the sign reversed.", city, n, side, fixed)
}
