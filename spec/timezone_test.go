package spec

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var tzdata = flag.String("tzdata", "", "rewrite timezones.txt from this folder, such as /usr/share/zoneinfo")

func TestTimeZones(t *testing.T) {
	if *tzdata != "" {
		writeTimeZones(t)
		return
	}
	for _, name := range TimeZoneNames() {
		if zone := TimeZone(name); zone == nil {
			t.Errorf("%s is listed and unknown", name)
		} else if short, _ := time.Unix(2e9, 0).In(zone).Zone(); short == "" {
			t.Errorf("the rule of %s isn't understood", name)
		}
	}
	for name, want := range map[string]string{
		"UTC": "+0000 +0000", "Europe/Berlin": "+0100 +0200", "Europe/Dublin": "+0000 +0100",
		"America/New_York": "-0500 -0400", "Australia/Lord_Howe": "+1100 +1030", "Asia/Kathmandu": "+0545 +0545",
		"America/Vancouver": "-0700 -0700",
	} {
		january := time.Date(2027, 1, 15, 0, 0, 0, 0, TimeZone(name))
		if got := january.Format("-0700 ") + january.AddDate(0, 6, 0).Format("-0700"); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	for _, name := range []string{"", "Local", "Berlin", "Europe/Berli", "Europe/Berlin Europe/Bratislava", "UTC0"} {
		if TimeZone(name) != nil {
			t.Errorf("%q is a zone", name)
		}
	}
}

func writeTimeZones(t *testing.T) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	source, err := os.ReadFile(filepath.Join(*tzdata, "tzdata.zi"))
	must(err)
	names := TimeZoneNames() // A name that a spec may have is never dropped.
	for line := range strings.Lines(string(source)) {
		if words := strings.Fields(line); words[0] == "Z" {
			names = append(names, words[1])
		} else if words[0] == "L" {
			names = append(names, words[2])
		}
	}
	slices.Sort(names)
	lines := map[string]string{}
	for _, name := range slices.Compact(names) {
		data, err := os.ReadFile(filepath.Join(*tzdata, name))
		must(err)
		parts := strings.Split(string(data), "\n")
		lines[parts[len(parts)-2]] += " " + name
	}
	text := ""
	for _, rule := range slices.Sorted(maps.Keys(lines)) {
		text += rule + lines[rule] + "\n"
	}
	must(os.WriteFile("timezones.txt", []byte(text), 0o644))
}
