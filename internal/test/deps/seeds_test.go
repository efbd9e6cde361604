package deps

import (
	"os"
	"regexp"
	"testing"
)

func TestPropertiesHaveFixedSeeds(t *testing.T) {
	unseeded := regexp.MustCompile(`\b(rapid|quick)\.(Make)?Check`)
	for _, name := range goFiles(t) {
		text, err := os.ReadFile("../../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		if call := unseeded.Find(text); call != nil && !under(name, "internal/test/tooltest/property") {
			t.Errorf("%s calls %s, which takes a new seed in each run; use property.Check", name, call)
		}
	}
}
