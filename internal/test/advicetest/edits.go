package advicetest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
)

var (
	blockStart = regexp.MustCompile(`^( *)\w+( "[^"]+")* \{$`)
	// notAdvice matches the summaries of messages and the source lines that they quote, which have the wrong values.
	notAdvice = regexp.MustCompile(`(?m)^( *\d+: |Error: |Warning: |[-+~]).*$`)
)

// Blocks returns the blocks of several lines that output offers for pasting.
func Blocks(output string) (string, error) {
	text, end := "", ""
	for line := range strings.SplitSeq(output, "\n") {
		if m := blockStart.FindStringSubmatch(line); m != nil && end == "" {
			end = m[1] + "}"
		}
		if end != "" {
			text += line + "\n"
		}
		if line == end {
			end = ""
		}
	}
	if text == "" {
		return "", fmt.Errorf("no block is offered in:\n%s", output)
	}
	return text, nil
}

// Setting returns the first value that output advises for an attribute, or the block of that name on one line.
func Setting(output, name string) (string, error) {
	pattern := regexp.MustCompile(`\b` + regexp.QuoteMeta(name) + ` (= ("[^"]*"|\[[^\]]*\]|[\w.-]*\w)|\{[^{}\n]*\})`)
	if found := pattern.FindString(notAdvice.ReplaceAllString(output, "")); found != "" {
		return found + "\n", nil
	}
	return "", fmt.Errorf("no value of %s is advised in:\n%s", name, output)
}

// Merge writes text into the block of a file that has an address such as instance.db, or with "" at the file's end.
func Merge(file []byte, address, text string) ([]byte, error) {
	if address == "" {
		return append(file, text...), nil
	}
	into, diags := hclwrite.ParseConfig(file, "file", hcl.InitialPos)
	from, more := hclwrite.ParseConfig([]byte(text), "advice", hcl.InitialPos)
	if diags = diags.Extend(more); diags.HasErrors() {
		return nil, diags
	}
	names := strings.Split(address, ".")
	block := into.Body().FirstMatchingBlock(names[0], names[1:])
	if block == nil {
		return nil, fmt.Errorf("the file has no block %s", address)
	}
	mergeBody(block.Body(), from.Body())
	return into.Bytes(), nil
}

func mergeBody(into, from *hclwrite.Body) {
	for name, a := range from.Attributes() {
		into.SetAttributeRaw(name, a.Expr().BuildTokens(nil))
	}
	for _, b := range from.Blocks() {
		if same := into.FirstMatchingBlock(b.Type(), b.Labels()); same != nil {
			mergeBody(same.Body(), b.Body())
		} else {
			into.AppendBlock(b)
		}
	}
}
