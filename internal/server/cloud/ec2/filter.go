package ec2

import (
	"regexp"
	"slices"
	"strings"
)

// filter passes an item if one of its texts matches one of the filter's values.
type filter struct {
	name   string
	texts  func(fields) []string
	values *regexp.Regexp
	prefix string // of every text that matches
}

func (f filter) passes(text string) bool {
	return strings.HasPrefix(text, f.prefix) && f.values.MatchString(text)
}

// filters pass an item if each of them does.
type filters []filter

func (all filters) match(item fields) bool {
	return !slices.ContainsFunc(all, func(f filter) bool {
		return !slices.ContainsFunc(f.texts(item), f.passes)
	})
}

// parseFilters reads the filters of a request. paths are those of a listing.
func parseFilters(p params, paths map[string]string) (all filters, err error) {
	total := 0
	for _, given := range p.structs("Filter") {
		name, values := given.get("Name"), given.list("Value")
		f := filter{name: name, texts: textsFor(name, paths)}
		total += len(values)
		switch {
		case f.texts == nil:
			return nil, fail("InvalidParameterValue", "The filter '%.80s' is invalid", name)
		case len(values) == 0:
			return nil, fail("InvalidParameterValue", "The filter '%.80s' has no value", name)
		case total > maxFilterValues,
			slices.ContainsFunc(values, func(v string) bool { return len(v) > maxFilterValue }):
			return nil, fail("FilterLimitExceeded", "A request has %d values of filters at most, of %d bytes each.",
				maxFilterValues, maxFilterValue)
		}
		f.values, err = compileWildcards(values)
		if err != nil {
			return nil, fail("InvalidParameterValue", "The values of the filter '%.80s' are invalid", name)
		}
		f.prefix, _ = f.values.LiteralPrefix()
		all = append(all, f)
	}
	return all, nil
}

// textsFor returns a function that extracts a filter's values from an item, or nil if there is no such filter.
func textsFor(name string, paths map[string]string) func(fields) []string {
	path, ok := paths[name]
	key, ofTag := strings.CutPrefix(name, "tag:")
	switch {
	case ok:
	case name == "tag-key" || name == "tag-value":
		path = "tagSet." + strings.TrimPrefix(name, "tag-")
	case ofTag:
		return func(item fields) []string {
			if at := slices.Index(item.at("tagSet.key"), key); at >= 0 {
				return item.at("tagSet.value")[at : at+1]
			}
			return nil
		}
	default:
		return nil
	}
	return func(item fields) []string { return item.at(path) }
}

// compileWildcards returns an expression that matches a text if one of the patterns does. In a pattern "*" stands for
// any text, "?" for one character or none, and a backslash takes the next character as it is.
func compileWildcards(patterns []string) (*regexp.Regexp, error) {
	var choices []string
	for _, pattern := range patterns {
		var choice strings.Builder
		escaped := false
		for i, r := range pattern {
			switch {
			case !escaped && r == '\\' && i+1 < len(pattern):
				escaped = true
				continue
			case !escaped && (r == '*' || r == '?'):
				choice.WriteString("." + string(r))
			default:
				choice.WriteString(regexp.QuoteMeta(string(r)))
			}
			escaped = false
		}
		choices = append(choices, choice.String())
	}
	return regexp.Compile(`(?s)\A(?:` + strings.Join(choices, "|") + `)\z`)
}
