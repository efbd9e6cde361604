package ec2

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxParams bounds the work for one request. It allows a thousand ids with room to spare.
const maxParams = 2500

// params are the parameters of a request. A list has numbered names, as in "Filter.1.Value.2".
type params map[string]string

// parseParams merges the query and the form of a request. It leaves out the signature's parameters.
func parseParams(texts ...string) (params, error) {
	p := params{}
	for _, text := range texts {
		if strings.Count(text, "&") >= maxParams {
			return nil, fail("InvalidRequest", "A request has %d parameters at most.", maxParams)
		}
		form, err := url.ParseQuery(text)
		if err != nil {
			return nil, fail("MalformedQueryString", "The parameters have a syntax error.")
		}
		for name, values := range form {
			if _, twice := p[name]; twice || len(values) > 1 {
				return nil, fail("InvalidParameterCombination", "The parameter %.80q is given twice.", name)
			}
			if !utf8.ValidString(values[0]) {
				return nil, fail("InvalidCharacter", "The parameter %.80q is not UTF-8.", name)
			}
			if !strings.HasPrefix(name, "X-Amz-") {
				p[name] = values[0]
			}
		}
	}
	return p, nil
}

// check refuses a parameter that an action would ignore, or that has the wrong type. An entry of takes is a name with
// N for each number. It may end in "?" for a boolean, in "#" for a count, or in "=VALUE" if only that is supported.
func (p params) check(takes []string) error {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		value, shape := p[name], shapeOf(name)
		at := slices.IndexFunc(takes, func(entry string) bool {
			rest, ok := strings.CutPrefix(entry, shape)
			return ok && (rest == "" || strings.ContainsAny(rest[:1], "?#="))
		})
		if at < 0 && value == "" { // Clients send empty lists and names for what they don't use.
			continue
		} else if at < 0 {
			return fail("UnknownParameter", "The parameter %.80s is not recognized, or not supported here.", name)
		}
		_, notCount := strconv.ParseUint(value, 10, 31)
		switch rule := takes[at][len(shape):]; {
		case rule == "?" && !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false"):
			return invalidValue(name, value, "Expected true or false.")
		case rule == "#" && notCount != nil:
			return invalidValue(name, value, "Expected a whole number.")
		case strings.HasPrefix(rule, "=") && value != "" && !strings.EqualFold(value, rule[1:]):
			return fail("UnsupportedOperation", "The parameter %s can only be %s here.", name, rule[1:])
		}
	}
	return nil
}

// shapeOf replaces the numbers in a parameter's name by N. It returns "!" for a name that no entry may match.
func shapeOf(name string) string {
	parts := strings.Split(name, ".")
	for i, part := range parts {
		if part == "N" || part == "" || strings.ContainsAny(part, "?#=") {
			return "!"
		} else if _, ok := asIndex(part); ok {
			parts[i] = "N"
		}
	}
	return strings.Join(parts, ".")
}

func asIndex(text string) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= 0 && strconv.Itoa(n) == text
}

func (p params) get(name string) string { return p[name] }

func (p params) has(name string) bool {
	_, ok := p[name]
	return ok
}

// flag returns a boolean that check has passed.
func (p params) flag(name string) bool { return strings.EqualFold(p[name], "true") }

// count returns a count that check has passed, or 0.
func (p params) count(name string) int {
	n, _ := strconv.Atoi(p[name])
	return n
}

// need refuses a request that lacks one of the parameters.
func (p params) need(names ...string) error {
	for _, name := range names {
		if p[name] == "" && len(p.structs(name)) == 0 {
			return fail("MissingParameter", "The request must contain the parameter %s.", name)
		}
	}
	return nil
}

// decoded returns a parameter that is sent in base64.
func (p params) decoded(name string) (string, error) {
	data, err := base64.StdEncoding.DecodeString(p[name])
	if err != nil {
		return "", fail("InvalidParameterValue", "Invalid BASE64 encoding of %s.", name)
	}
	return string(data), nil
}

// structs returns the members of a list in the order of their numbers. A plain member has its value under "".
func (p params) structs(list string) []params {
	members := map[int]params{}
	for name, value := range p {
		if len(name) <= len(list) || name[len(list)] != '.' || !strings.HasPrefix(name, list) {
			continue
		}
		number, field, _ := strings.Cut(name[len(list)+1:], ".")
		if n, ok := asIndex(number); ok {
			if members[n] == nil {
				members[n] = params{}
			}
			members[n][field] = value
		}
	}
	var all []params
	for _, n := range slices.SortedFunc(maps.Keys(members), cmp.Compare) {
		all = append(all, members[n])
	}
	return all
}

// list returns the values of a list, each once.
func (p params) list(name string) (values []string) {
	for _, member := range p.structs(name) {
		if !slices.Contains(values, member[""]) {
			values = append(values, member[""])
		}
	}
	return values
}
