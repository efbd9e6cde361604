package lang

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// Terraform's libvirt provider counts sizes in bytes, and libvirt counts memory in KiB.

// likelyBytes is the plain number from which a size was probably meant in bytes: 64 MiB.
const likelyBytes = 64 << 20

// smallUnits are the units that sizes don't have, in lower case, with their bytes.
var smallUnits = map[string]float64{"b": 1, "bytes": 1, "k": 1 << 10, "kb": 1 << 10, "ki": 1 << 10, "kib": 1 << 10}

// thousandsPattern matches a number whose point may separate thousands.
var thousandsPattern = lazy.Regexp(`^[1-9]\d{0,2}\.\d{3}$`)

// spellBytes returns the size to write for a number of bytes, rounded up to MiB.
func spellBytes(bytes float64) string {
	n, units := int64(math.Ceil(bytes/(1<<20))), []string{"MiB", "GiB", "TiB", "PiB"}
	for n > 0 && n%1024 == 0 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return fmt.Sprint(n, units[0])
}

// doubtPlainSize explains why a size without a unit may not be meant in the unit plain, or returns "".
func doubtPlainSize(v cty.Value, plain string) string {
	text := strings.TrimSpace(stringOf(v))
	n, _ := strconv.ParseFloat(text, 64)
	if v.Type() == cty.Number {
		n, _ = v.AsBigFloat().Float64()
	}
	switch {
	case n >= likelyBytes && n <= float64(maxSize<<20):
		return fmt.Sprintf("Plain numbers are %s here, as in Nova, not bytes. For %.0f bytes, write %q.",
			plain, n, spellBytes(n))
	case thousandsPattern().MatchString(text):
		return fmt.Sprintf("%q is %v %s, because a point separates decimals. Write \"%.0f%[3]s\" if it separates "+
			"thousands, or else \"%[2]v%[3]s\".", text, n, plain, n*1000)
	}
	return ""
}

// warnKibibytes warns of a plain number for a guest's memory that is a TiB or more.
func (c *checker) warnKibibytes(field string, size spec.MiB) {
	if size < 1<<20 {
		return
	}
	if item := c.findAttr(field); item != nil && c.isUnitless(item) {
		c.ev.warnOnce(item.expr.Range(), "Is this size meant?", fmt.Sprintf(
			"%s = %d is %s: plain numbers are MiB here, as in Nova. Write %q if libvirt's KiB were meant, "+
				"or %q if it is right.",
			field, size, formatSize(size), spellBytes(float64(size<<10)), spellBytes(float64(size<<20))))
	}
}
