package render

import (
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// moduleSteps matches the stack and the modules at the beginning of an address in a module.
var moduleSteps = lazy.Regexp(`^([\w-]+/)?(module\.[\w-]+(\[(\d+|"([^"\\]|\\.)*")\])?\.)+`)

// withoutModules returns the address as its module writes it.
func withoutModules(address string) string {
	if !strings.Contains(address, "module.") {
		return address
	}
	return moduleSteps().ReplaceAllString(address, "")
}

// kindOf returns the block type of an address.
func kindOf(address string) string {
	address = withoutModules(address)
	if i := strings.IndexAny(address, ".["); i >= 0 {
		return address[strings.IndexByte(address[:i], '/')+1 : i]
	}
	return address
}

// splitAddress returns the block and the key of an address: "instance.web" and "[2]", `flavor["a"]` and "".
func splitAddress(address string) (block, key string) {
	open := strings.LastIndexByte(address, '[')
	if open <= 0 || !strings.HasSuffix(address, "]") {
		return address, ""
	}
	if strings.HasSuffix(address, `"]`) {
		open = lastQuotedKey(address)
	}
	if open <= 0 || !strings.ContainsAny(withoutModules(address[:open]), ".[") {
		return address, "" // The bracket holds the block's label, not a key.
	}
	return address[:open], address[open:]
}

// lastQuotedKey finds the opening bracket of the last quoted key.
func lastQuotedKey(address string) int {
	last := -1
	inside := false
	for i := 0; i < len(address); i++ {
		switch {
		case inside && address[i] == '\\':
			i++
		case address[i] == '"':
			if !inside && i > 0 {
				last = i - 1
			}
			inside = !inside
		}
	}
	return last
}

// displayKey returns a key for display: primary for ["primary"], but [2] for [2].
func displayKey(key string) string {
	if inner, ok := strings.CutPrefix(key, `["`); ok {
		return strings.TrimSuffix(inner, `"]`)
	}
	return key
}
