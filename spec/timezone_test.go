package spec

import (
	"archive/zip"
	"flag"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite timezones.txt from the time zone database of the Go toolchain")

func TestTimeZones(t *testing.T) {
	if *update {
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
	root, err := exec.Command("go", "env", "GOROOT").Output()
	must(err)
	database, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	must(err)
	defer database.Close()
	lines := map[string]string{}
	for _, f := range database.File {
		data, err := fs.ReadFile(database, f.Name)
		must(err)
		parts := strings.Split(string(data), "\n")
		lines[parts[len(parts)-2]] += " " + f.Name
	}
	text := ""
	for _, rule := range slices.Sorted(maps.Keys(lines)) {
		text += rule + lines[rule] + "\n"
	}
	must(os.WriteFile("timezones.txt", []byte(text), 0o644))
}
