package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestOddPathsAreNamedWithoutTheirSecrets(t *testing.T) {
	for path, isOdd := range map[string]bool{
		"nas:/archives": true, "~/archives": true, "$HOME/archives": true, "ann:hunter2@nas:/archives": true,
		"s3://key:hunter2/x@bucket": true, "https://example.org/a?sig=hunter2": true,
		"archives": false, "./nas:/archives": false, "/mnt/a:b": false,
	} {
		c, said := readText(t, fmt.Sprintf("archive { dir = %q }", path))
		odd := c.OddPaths[ArchiveDir]
		if (odd != nil) != isOdd || (len(said) == 1) != isOdd || isOdd && strings.Contains(odd.Line(""), "hunter2") {
			t.Errorf("%s: %q, %+v", path, said, odd)
		}
	}
}
