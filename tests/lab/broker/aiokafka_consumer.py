"""aiokafka's consumer, without a bug at its end that has nothing to do with the brokers."""

import asyncio

import aiokafka


class Consumer(aiokafka.AIOKafkaConsumer):
    async def stop(self):
        """aiokafka cancels its fetches, and awaits them. If one is pausing after a failure, as after the death of its
        broker, that raises CancelledError, and leaves the connections open."""
        try:
            await super().stop()
        except asyncio.CancelledError:
            await self._client.close()
            if asyncio.current_task().cancelling():
                raise
