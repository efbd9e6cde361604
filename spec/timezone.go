package spec

import (
	_ "embed"
	"strings"
	"time"
)

// timeZones has a line for each POSIX TZ rule, followed by the IANA zones that it applies to. time.LoadLocation reads
// the files of the machine, so plans would depend on where they are computed. TestTimeZones writes the file.
//
//go:embed timezones.txt
var timeZones string

// TimeZoneNames returns the names that TimeZone knows.
func TimeZoneNames() (names []string) {
	for line := range strings.Lines(timeZones) {
		names = append(names, strings.Fields(line)[1:]...)
	}
	return names
}

// TimeZone returns an IANA zone, such as "Europe/Berlin", with its present rule for daylight saving time and without
// its history. It returns nil for an unknown name.
func TimeZone(name string) *time.Location {
	at := max(strings.Index(timeZones, " "+name+" "), strings.Index(timeZones, " "+name+"\n"))
	if at < 0 || strings.ContainsAny(name, " \n") {
		return nil
	}
	rule, _, _ := strings.Cut(timeZones[strings.LastIndexByte(timeZones[:at], '\n')+1:], " ")
	// This is a TZif file (RFC 8536) with one empty time type and no transitions, so that its footer always applies.
	block := "TZif2" + strings.Repeat("\x00", 31) + "\x00\x00\x00\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 7)
	zone, _ := time.LoadLocationFromTZData(name, []byte(block+block+"\n"+rule+"\n"))
	return zone
}
