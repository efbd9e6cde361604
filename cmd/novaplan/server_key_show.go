package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func newKeyShow(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:   "show FILE",
		Short: "List the keys in a file, and what each is for",
		Long: `Show lists the keys in a file, by names that reveal nothing of them. One key seals new secrets. During a
rotation, another waits to take over, or older ones still open what they have sealed. Compare the output to see whether
two servers have the same file.`,
		Args: cli.OneArg("the file of the key"),
		RunE: func(_ *cobra.Command, args []string) error {
			key, err := seal.LoadFile(args[0])
			if err != nil {
				return err
			}
			return showKeys(c, key)
		},
	}
}

// showKeys lists the keys and their uses.
func showKeys(c *cli.Context, k *seal.Key) error {
	t := c.Layout().Table()
	t.Row("KEY", "USE")
	for _, info := range k.Keys() {
		t.Row(info.ID, string(info.Use))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}
