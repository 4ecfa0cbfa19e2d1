package redis

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.Redis, storedriver.Func(Open)) }
