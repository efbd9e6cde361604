package xmlpatch

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// ErrNoMatch means that a path selects nothing.
var ErrNoMatch = errors.New("matches nothing")

// selector is a parsed path.
type selector struct {
	steps     []step
	attribute string // "" if it ends at an element
}

type step struct {
	name       string
	conditions []condition
	upTo       string // the path as written, up to and including this step
}

// condition is a position, or compares the text or an attribute of the element or one of its children with value.
type condition struct {
	position                int // from 1
	child, attribute, value string
}

const namePattern = `[A-Za-z_][\w.-]*(?::[A-Za-z_][\w.-]*)?`

var (
	stepPattern     = lazy.Regexp(`^/(` + namePattern + `)`)
	lastPattern     = lazy.Regexp(`^/@(` + namePattern + `)$`)
	positionPattern = lazy.Regexp(`^\[([1-9]\d{0,3})\]`)
	comparePattern  = lazy.Regexp(`^\[(?:@(` + namePattern + `)|(` + namePattern + `)(?:/@(` + namePattern +
		`))?) *= *('[^']*'|"[^"]*")\]`)
)

func parsePath(path string) (selector, error) {
	var s selector
	for rest := path; rest != "" || len(s.steps) == 0; {
		if m := lastPattern().FindStringSubmatch(rest); m != nil && len(s.steps) > 0 {
			s.attribute = m[1]
			break
		}
		m := stepPattern().FindStringSubmatch(rest)
		if m == nil {
			return s, fmt.Errorf("the path can't be read from %q on: its steps are /name, each maybe with [2], "+
				"[@attribute='x'], [child='x'] or [child/@attribute='x'], and it may end in /@attribute", rest)
		}
		next := step{name: m[1]}
		next.conditions, rest = parseConditions(rest[len(m[0]):])
		next.upTo = path[:len(path)-len(rest)]
		s.steps = append(s.steps, next)
	}
	return s, nil
}

func parseConditions(text string) (all []condition, rest string) {
	for {
		if m := positionPattern().FindStringSubmatch(text); m != nil {
			n, _ := strconv.Atoi(m[1]) // The pattern has at most four digits.
			all, text = append(all, condition{position: n}), text[len(m[0]):]
		} else if m := comparePattern().FindStringSubmatch(text); m != nil {
			all = append(all, condition{child: m[2], attribute: m[1] + m[3], value: m[4][1 : len(m[4])-1]})
			text = text[len(m[0]):]
		} else {
			return all, text
		}
	}
}

// names returns the path without its conditions and attribute.
func (s selector) names() string {
	var path strings.Builder
	for _, one := range s.steps {
		path.WriteString("/" + one.name)
	}
	return path.String()
}

// find returns the one element that the path leads to.
func (s selector) find(top *Element) (*Element, error) {
	found := []*Element{top}
	for _, one := range s.steps {
		var next []*Element
		for _, parent := range found {
			next = append(next, one.match(parent)...)
		}
		if len(next) == 0 {
			return nil, fmt.Errorf("%s %w%s", one.upTo, ErrNoMatch, describeChildren(found[0], one.name))
		}
		found = next
	}
	if len(found) > 1 {
		return nil, fmt.Errorf("%s matches %d elements: choose one with a condition such as [1] or [@type='x']",
			s.steps[len(s.steps)-1].upTo, len(found))
	}
	return found[0], nil
}

func (s step) match(parent *Element) []*Element {
	found := slices.DeleteFunc(slices.Clone(parent.children), func(n *Element) bool { return n.qualified != s.name })
	for _, c := range s.conditions {
		if c.position == 0 {
			found = slices.DeleteFunc(found, func(n *Element) bool { return !c.holds(n) })
		} else {
			found = found[min(c.position-1, len(found)):min(c.position, len(found))]
		}
	}
	return found
}

func (c condition) holds(n *Element) bool {
	compare := func(n *Element) bool {
		if c.attribute == "" {
			return n.Text() == c.value
		}
		value, i := n.lookUp(c.attribute)
		return i >= 0 && value == c.value
	}
	if c.child == "" {
		return compare(n)
	}
	return slices.ContainsFunc(n.children, func(e *Element) bool { return e.qualified == c.child && compare(e) })
}

// describeChildren says what parent has instead of the element that was looked for.
func describeChildren(parent *Element, wanted string) string {
	var names []string
	for _, child := range parent.children {
		names = append(names, child.qualified)
	}
	switch slices.Sort(names); {
	case slices.Contains(names, wanted):
		return ": no " + wanted + " meets the condition"
	case len(names) == 0:
		return ""
	}
	return "; there is only " + strings.Join(slices.Compact(names), ", ")
}
