package lang

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// maxDataDepth limits the nesting of a decoded text. The decoders take a time that grows with its square, or faster.
const maxDataDepth = 200

var errTooDeep = fmt.Errorf("the text is nested too deeply: it is limited to %d levels", maxDataDepth)

// depthOfJSON returns the deepest nesting of brackets outside of strings.
func depthOfJSON(s string) int {
	depth, deepest := 0, 0
	src := []byte(s)
	for i := 0; i < len(src); i++ {
		switch src[i] {
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
		case '"':
			i = stringEnd(src, i) - 1
		}
	}
	return deepest
}

// checkYAMLDepth refuses a text that nests too deeply, with its aliases expanded. It uses a parser that has a limit of
// its own. An invalid text is left to Terraform's library, which decides what is valid, unless it is large enough to
// keep that busy.
func checkYAMLDepth(text string) error {
	const harmless = 5000
	openers := 0
	for _, c := range "[{-?:" {
		openers += strings.Count(text, string(c))
	}
	var doc yaml.Node
	switch err := yaml.Unmarshal([]byte(text), &doc); {
	case err != nil && openers > harmless:
		return fmt.Errorf("the text is invalid or nested too deeply: %w", err)
	case err == nil && depthOfYAML(&doc, map[*yaml.Node]int{}) > maxDataDepth+1: // The document is a node too.
		return errTooDeep
	}
	return nil
}

// depthOfYAML returns how many collections are nested in a node. anchors has the results for earlier nodes.
func depthOfYAML(n *yaml.Node, anchors map[*yaml.Node]int) (depth int) {
	if n.Kind == yaml.AliasNode {
		return anchors[n.Alias]
	}
	for _, inner := range n.Content {
		depth = max(depth, 1+depthOfYAML(inner, anchors))
	}
	if n.Anchor != "" {
		anchors[n] = depth
	}
	return depth
}
