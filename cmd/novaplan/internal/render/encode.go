package render

import (
	"bytes"
	"encoding/json"
	"io"

	"go.yaml.in/yaml/v4"
)

// WriteJSON writes v as an indented JSON document.
func WriteJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// WriteJSONLine writes v as one line of JSON.
func WriteJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// WriteYAML writes v as YAML, with the same names and order as in JSON.
func WriteYAML(w io.Writer, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	var node yaml.Node
	if err := yaml.Unmarshal(data, &node); err != nil {
		return err
	}
	setBlockStyle(&node)
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(&node); err != nil {
		return err
	}
	_, err = w.Write(out.Bytes())
	return err
}

// setBlockStyle removes JSON's braces and quotes. The encoder adds quotes where they are needed.
func setBlockStyle(n *yaml.Node) {
	if len(n.Content) > 0 || n.Kind == yaml.ScalarNode {
		n.Style = 0
	}
	for _, child := range n.Content {
		setBlockStyle(child)
	}
}

// withEditedJSON returns a copy of v that has passed through edit as JSON, or v itself if that fails.
func withEditedJSON[T any](v *T, edit func(string) string) *T {
	edited := new(T)
	data, err := json.Marshal(v)
	if err != nil || json.Unmarshal([]byte(edit(string(data))), edited) != nil {
		return v
	}
	return edited
}
