package metadata

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/protocol/flexible"
)

// Controller is the registration of an Apache Kafka controller (KIP-919). It is immutable. kserver's
// controllers do not register, so after a takeover it describes the Kafka node that had the id.
type Controller struct {
	ID          int32
	Incarnation UUID
	// ZKMigrationReady is true if the controller was configured for a migration from ZooKeeper.
	ZKMigrationReady bool
	Endpoints        []Endpoint
	Features         []FeatureRange
}

// Controllers returns the registered controllers, sorted by id.
func (m *MetadataImage) Controllers() []*Controller { return m.controllers }

// Controller returns the registered controller with that id.
func (m *MetadataImage) Controller(id int32) (*Controller, bool) {
	at, found := m.findController(id)
	if !found {
		return nil, false
	}
	return m.controllers[at], true
}

func (m *MetadataImage) findController(id int32) (at int, found bool) {
	return slices.BinarySearchFunc(m.controllers, id, func(c *Controller, id int32) int { return cmp.Compare(c.ID, id) })
}

// RegisterControllerRecord adds a controller, or replaces its registration after a restart.
type RegisterControllerRecord struct{ Controller }

func (r *RegisterControllerRecord) kind() (recordType, int16) { return typeRegisterController, 0 }

func (r *RegisterControllerRecord) appendFields(dst []byte) []byte {
	dst = append(flexible.AppendInt32(dst, r.ID), r.Incarnation[:]...)
	dst = flexible.AppendBool(dst, r.ZKMigrationReady)
	return flexible.NoTags(appendFeatures(appendEndpoints(dst, r.Endpoints), r.Features))
}

func readRegisterController(r *flexible.Reader, _ int16) Record {
	c := Controller{ID: r.Int32(), Incarnation: r.UUID(), ZKMigrationReady: r.Bool(), Endpoints: readEndpoints(r), Features: readFeatures(r)}
	r.Tags(nil)
	return &RegisterControllerRecord{c}
}

func (r *RegisterControllerRecord) apply(d *Delta, _ int64) error {
	at, found := d.Next.findController(r.ID)
	end := at
	if found {
		end++
	}
	d.Next.controllers = slices.Replace(slices.Clone(d.Next.controllers), at, end, new(r.Controller))
	return nil
}

// UnregisterControllerRecord removes the registration of a controller. It needs UnregisterControllerLevel.
type UnregisterControllerRecord struct{ ID int32 }

func (r *UnregisterControllerRecord) kind() (recordType, int16) { return typeUnregisterController, 0 }

func (r *UnregisterControllerRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendInt32(dst, r.ID))
}

func readUnregisterController(r *flexible.Reader, _ int16) Record {
	out := &UnregisterControllerRecord{r.Int32()}
	r.Tags(nil)
	return out
}

func (r *UnregisterControllerRecord) apply(d *Delta, _ int64) error {
	at, found := d.Next.findController(r.ID)
	if !found {
		return fmt.Errorf("%w: controller %d is not registered", ErrInconsistent, r.ID)
	}
	d.Next.controllers = slices.Delete(slices.Clone(d.Next.controllers), at, at+1)
	return nil
}

// ZKMigrationStateRecord holds the progress of a migration from ZooKeeper (KIP-866). Kafka 3 writes it.
type ZKMigrationStateRecord struct{ State int8 }

// The states of an unfinished migration (Kafka's ZkMigrationState). In the first, Kafka's active controller
// copies every change to ZooKeeper; in the second, it waits to load the metadata from there.
const (
	zkMigration    int8 = 1
	zkPreMigration int8 = 2
)

func (r *ZKMigrationStateRecord) kind() (recordType, int16) { return typeZKMigrationState, 0 }

func (r *ZKMigrationStateRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(append(dst, byte(r.State)))
}

func readZKMigrationState(r *flexible.Reader, _ int16) Record {
	out := &ZKMigrationStateRecord{r.Int8()}
	r.Tags(nil)
	return out
}

func (r *ZKMigrationStateRecord) apply(d *Delta, _ int64) error {
	d.Next.zkState = r.State
	return nil
}
