// Package create brings instances onto hosts: new ones, shelved ones and those from the trash. [Creator.Admit] decides
// which may be created. [Creator.Place] runs later, when terminations and moves have made room.
package create
