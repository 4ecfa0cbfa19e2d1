package postgres

import (
	"github.com/jackc/pgx/v5"

	"highlander/store"
)

// LifeConnection returns the connection whose end shows the death of a process.
func LifeConnection(s store.Store) *pgx.Conn {
	if life := s.(*postgresStore).life.Load(); life != nil {
		return life.Conn
	}
	return nil
}
